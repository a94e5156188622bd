// Pins the packages that tests install without a lock file, so that somebody else's release can't block ours.
// test/README.md#pinned-packages says how to move the date.

const PINNED_DATE = '2027-01-10T01:30Z'

/**
 * Options for `npm install` that make it skip every version published after `PINNED_DATE`, also of indirect
 * dependencies. There are none with `NEWEST_PACKAGES=true`, which the nightly job sets.
 */
export const PIN_OPTIONS: readonly string[] = process.env.NEWEST_PACKAGES === 'true' ? [] : [`--before=${PINNED_DATE}`]

/** Adds `PIN_OPTIONS` to each `npm install` in a shell command. */
export function pinned(command: string): string {
  return command.replaceAll(/\bnpm install\b/g, (install) => [install, ...PIN_OPTIONS].join(' '))
}
