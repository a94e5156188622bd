// A link's fragment holds the seed and the time of each button press: #run=7&5120.5=kill+web-1&9480.5=split&end
//
// Without `end`, a link that was cut off inside its seed or between two presses would be a valid link to another run.
// Older links start with `seed=` instead of `run=`, and have no `end`. They still open.

/** A link ends in a letter or digit. Anything after that comes from the sentence that the link was pasted into. */
const TRAILING_PUNCTUATION = /[^a-z\d]+$/i

/** Returns the seed, or 0 if there's no valid one, the presses, and `isCutOff`. The caller has to check the presses. */
export function parseLink(fragment) {
  const [[seedKey, seedText], ...fields] = fragment.slice(1).split('&').map(parseField)
  const isOlderLink = seedKey === 'seed'
  const hasEnd = fields.some(([key]) => key === 'end')
  return {
    seed: seedKey === 'run' || isOlderLink ? parseSeed(seedText) : 0,
    presses: fields.filter(([key]) => key !== 'end').map(([at, button]) => ({ at: Number(at), button })),
    isCutOff: !hasEnd && !isOlderLink,
  }
}

/** Returns the key and the value. Both are '' for an empty field, as in a link that ends in `&`. */
function parseField(field) {
  const [keyAndValue = ['', '']] = new URLSearchParams(field)
  return keyAndValue.map((text) => text.replace(TRAILING_PUNCTUATION, ''))
}

function parseSeed(text) {
  const seed = text >>> 0
  return String(seed) === text ? seed : 0
}

export function formatLink({ seed, presses }) {
  const pressFields = presses.map(({ at, button }) => [at, button])
  return `#${new URLSearchParams([['run', seed], ...pressFields])}&end`
}
