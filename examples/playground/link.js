// A link's fragment holds the seed and the time of each button press: #seed=7&5120.5=kill+web-1&9480.5=split

/** A link ends in a letter or digit. Anything after that comes from the sentence that the link was pasted into. */
const TRAILING_PUNCTUATION = /[^a-z\d]+$/i

/** Returns the seed, or 0 if there's no valid one, and the presses. The caller has to check the presses. */
export function parseLink(fragment) {
  const fields = [...new URLSearchParams(fragment.slice(1))]
  const [seedField, ...pressFields] = fields.map(([key, value]) => [key, value.replace(TRAILING_PUNCTUATION, '')])
  return {
    seed: parseSeed(seedField),
    presses: pressFields.map(([at, button]) => ({ at: Number(at), button })),
  }
}

function parseSeed([key, value] = []) {
  const seed = value >>> 0
  return key === 'seed' && String(seed) === value ? seed : 0
}

export function formatLink({ seed, presses }) {
  const pressFields = presses.map(({ at, button }) => [at, button])
  return `#${new URLSearchParams([['seed', seed], ...pressFields])}`
}
