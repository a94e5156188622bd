// Limits how much memory other members' messages can take up in this process. Backpressure enforces the limits.
//
// A message is *held* from when it's decoded until its response is queued. Held bytes are an estimate of what that
// costs: the size of the message, plus `CALL_BYTES`, plus `VALUE_BYTES` for each value in it. If a handler outlasts the
// timeout, we respond without its result: with "still running" for a broadcast, and with an error for a `send`. The
// message is then no longer held.
//
// A message meets the limits in this order:
//
//   what                        of               limit                     beyond the limit
//   connections                 all senders      MAX_CONNECTIONS           one is closed, normally an idle one
//   messages waiting for a turn one connection   what one read delivers    we stop reading until all had their turn
//   held bytes                  one connection   MAX_HELD_BYTES            we stop reading the connection
//   held bytes                  all connections  MAX_TOTAL_HELD_BYTES      new messages get an error response
//   unsent bytes                one connection   its share of              handlers' results are delayed, so their
//                                                MAX_TOTAL_UNSENT_BYTES    messages stay held
//   buffered bytes (any time)   all connections  MAX_TOTAL_BUFFERED_BYTES  the connection with the most is closed
//
// *Unsent* bytes are responses that we've queued, but that haven't left this process yet. *Buffered* bytes are the
// unsent ones, plus an incomplete incoming frame, plus an estimate for the delayed responses.
//
// The limits aren't checked automatically. After changing a connection's held bytes or waiting messages, call
// `pauseOrResumeReading` (`hold` and `release` do). After reading from a connection, or queueing or delaying a
// response, call `limitBuffers`.
//
// While we don't read a connection, TCP makes the sender wait. Once too many of the sender's messages have no response,
// its `send` rejects (`MAX_SENT_BYTES` in outgoing-messages.ts). A member's messages to itself count only toward
// `MAX_SENT_BYTES`. But they still get an error response while the messages from other members exceed
// `MAX_TOTAL_HELD_BYTES`.

const MIB = 1_048_576

// The limits of the table above.
export const MAX_CONNECTIONS = 512
export const MAX_HELD_BYTES: number = 2 * MIB
export const MAX_TOTAL_HELD_BYTES: number = 64 * MIB
export const MAX_TOTAL_UNSENT_BYTES: number = 16 * MIB
export const MAX_TOTAL_BUFFERED_BYTES: number = 64 * MIB

/** Added to the size of each message, because the call of its handler takes memory too. */
export const CALL_BYTES = 2048

/**
 * When we estimate the memory that a message takes, we add this many bytes for each value in the message. A value takes
 * more memory unpacked than packed.
 */
export const VALUE_BYTES = 64

/** How often a delayed response checks whether its connection has room for it. */
export const UNSENT_CHECK_MS = 50

/** The estimated size of a delayed response. Its real size is unknown, because it isn't packed until it's written. */
export const DELAYED_RESPONSE_BYTES = 8192
