// Each side of a connection writes its time of day into its first frame, so that the other side can warn of clock skew.
import type { Context } from '../context.ts'

const MAX_CLOCK_SKEW_MS = 20_000

/**
 * Warns if the peer's clock is ahead of ours. We don't warn if it seems to be behind, because a frame that arrives late
 * looks the same. If it really is behind, then ours is ahead, and the peer warns when it reads our first frame.
 */
export function warnIfClockIsAhead({ driver, host }: Context, peer: string, peerTimeOfDay: unknown): void {
  if (typeof peerTimeOfDay !== 'number') return

  const aheadMs = peerTimeOfDay - host.timeOfDay()
  if (aheadMs > MAX_CLOCK_SKEW_MS) {
    driver.warn(
      'clock-differs',
      `clock skew: ${peer} is ${Math.round(aheadMs / 1000)} s ahead of this machine. Check NTP on both`,
    )
  }
}
