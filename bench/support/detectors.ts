// Options that make simulated members use a published failure detector: SWIM, or SWIM with Lifeguard.
import type { SimMemberOptions } from '../../src/sim/cluster.ts'

/**
 * Lifeguard with the paper's alpha = 5 and beta = 6. Of rollcall's additions, the pings to newcomers remain, the
 * earlier push/pulls after a pause (swim/dissemination/push-pull-schedule.ts), and rules 2 to 4 of
 * docs/internals/decisions/0009-partial-partitions.md.
 */
export const LIFEGUARD: SimMemberOptions = detector({})

/** SWIM with suspicion: Lifeguard without its three parts. */
export const SWIM: SimMemberOptions = swimWith({})

/** Returns SWIM with parts of Lifeguard. */
export function swimWith(parts: SimMemberOptions['internal']): SimMemberOptions {
  return detector({ awarenessMaxMultiplier: 1, suspicionMaxTimeoutMult: 1, buddySystem: false, ...parts })
}

function detector(settings: SimMemberOptions['internal']): SimMemberOptions {
  return {
    internal: {
      suspicionMult: 5,
      suspicionMaxTimeoutMult: 6,
      extendOnPause: false,
      confirmDead: false,
      targetedProbes: false,
      reusesHelpers: false,
      checkMachines: false,
      joinBurstSync: false,
      ...settings,
    },
  }
}
