/** Reads a running member's feature level from its handshake, for a process that is not a member yet. */
import { passBytes } from '../framing/codec.js';
import { EXCHANGE_PATH, peerClient, type PeerTarget } from './peer-client.js';
import { helloFrame, helloIn } from './peer-frames.js';

const TIMEOUT_MS = 2_000;
/** No member has this ID. A member accepts the handshake of an unknown peer, and forgets it when the stream closes. */
const NO_MEMBER = 0n;

/** Resolves with the level that the member announces, or with undefined if it does not complete the handshake. */
export async function probeLevel(target: PeerTarget, clusterId: bigint, member: bigint): Promise<number | undefined> {
  const client = peerClient(target);
  const call = client.makeBidiStreamRequest(EXCHANGE_PATH, passBytes, passBytes, { deadline: Date.now() + TIMEOUT_MS });
  try {
    const reply = await new Promise<Buffer>((resolve, reject) => {
      call.on('data', resolve).on('error', reject).on('status', reject);
      call.end(helloFrame({ clusterId, memberId: NO_MEMBER }, member, 'control'));
    });
    return helloIn(reply)?.level;
  } catch {
    return undefined;
  } finally {
    client.close();
  }
}
