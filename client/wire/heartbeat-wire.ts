/** Decodes the heartbeats that a member sends between the responses of a stream. */
import { HeartbeatFrame, ServingState } from '../../proto/gen/quorate/v1/heartbeat.ts';
import { decoded } from './generated-message.ts';

export interface Heartbeat {
  readonly memberId: bigint;
  readonly state: 'serving' | 'stopping' | 'leaderless' | 'lagging';
  /** The longest time between two messages on the stream. */
  readonly intervalMs: number;
  /** How much of the stream's requests the member has received. */
  readonly receivedBytes?: bigint | undefined;
}

/** The two bytes of the tag of `HeartbeatFrame.heartbeat`. */
const TAG = [0x82, 0x7d] as const;

export function isHeartbeat(bytes: Uint8Array): boolean {
  return bytes[0] === TAG[0] && bytes[1] === TAG[1];
}

/** Returns the heartbeat in a message, or undefined for any other message. Throws MalformedMessage. */
export function readHeartbeat(bytes: Uint8Array): Heartbeat | undefined {
  if (!isHeartbeat(bytes)) return undefined;
  const { heartbeat } = decoded(HeartbeatFrame, bytes);
  if (heartbeat === undefined) return undefined;
  if (heartbeat.state === ServingState.SERVING) return { ...heartbeat, state: 'serving' };
  if (heartbeat.state === ServingState.STOPPING) return { ...heartbeat, state: 'stopping' };
  return { ...heartbeat, state: heartbeat.state === ServingState.LEADERLESS ? 'leaderless' : 'lagging' };
}
