/** The FetchState RPC: a member whose state hash diverged downloads the leader's state before it rejoins Raft. */
import { status } from '@grpc/grpc-js';
import {
  FetchStateRequest,
  type Hello,
  PeerDefinition,
  SnapshotChunk,
} from '../../../proto/gen/quorate/internal/peer.ts';
import type { Clock } from '../../lib/clock.ts';
import { decodeMessage, encodeMessage, passBytes } from '../framing/codec.ts';
import { withRequest } from '../call/message-stream.ts';
import { ResponseWriter } from '../call/open-stream.ts';
import { type MethodRegistry, methodPath } from '../call/registry.ts';
import { peerClient, type PeerTarget } from './peer-client.ts';

const FETCH_PATH = methodPath(PeerDefinition, PeerDefinition.methods.fetchState);
/** Either side aborts the transfer if it makes no progress for this long. */
const STALLED_MS = 30_000;

/** A consistent snapshot of the state, read chunk by chunk. */
export interface StateSource {
  /** Resolves with the next chunk, or with undefined at the end. */
  nextChunk(): Promise<Buffer | undefined>;
  close(): Promise<void>;
}

export interface FetchDeps {
  /** Returns the reason for denying the sender of `hello`, or undefined if it may fetch the state. */
  readonly refusalOf: (hello: Hello | undefined) => string | undefined;
  /** Opens a snapshot. Rejects unless this member is the leader. */
  readonly openState: () => Promise<StateSource>;
  readonly clock: Clock;
}

export function serveState(methods: MethodRegistry, deps: FetchDeps): void {
  const serve = withRequest((stream, request) => {
    const writer = new ResponseWriter(stream);
    sendState(writer, request, deps).then(
      () => stream.end(),
      (error: unknown) => stream.end({ code: status.FAILED_PRECONDITION, details: String(error) }),
    );
    return writer;
  });
  methods.streams.set(FETCH_PATH, serve);
}

async function sendState(writer: ResponseWriter, request: Buffer, deps: FetchDeps): Promise<void> {
  const refusal = deps.refusalOf(decodeMessage(FetchStateRequest, request).hello);
  if (refusal !== undefined) throw new Error(refusal);
  const state = await deps.openState();
  try {
    for (let data = await state.nextChunk(); data !== undefined; data = await state.nextChunk()) {
      const message = encodeMessage(SnapshotChunk, { chunk: { $case: 'data', value: data } });
      const stall = deps.clock.setTimer(() => writer.abort(new Error('the receiver stopped reading')), STALLED_MS);
      await writer.send(message).finally(() => stall.cancel());
    }
  } finally {
    await state.close();
  }
}

/** Downloads a member's state and passes each chunk to `take`. Rejects if the member refuses or `take` rejects. */
export async function fetchState(
  target: PeerTarget,
  hello: Hello,
  take: (chunk: Buffer) => Promise<void>,
  clock: Clock,
): Promise<void> {
  const client = peerClient(target);
  const request = encodeMessage(FetchStateRequest, { hello });
  const call = client.makeServerStreamRequest(FETCH_PATH, passBytes, passBytes, request);
  // The loop below receives errors. This listener only absorbs those that arrive after the loop has ended.
  call.on('error', () => undefined);
  const giveUp = (): void => call.cancel();
  let stall = clock.setTimer(giveUp, STALLED_MS);
  try {
    for await (const bytes of call) {
      stall.cancel();
      const { chunk } = decodeMessage(SnapshotChunk, bytes);
      if (chunk?.$case === 'data') await take(chunk.value);
      stall = clock.setTimer(giveUp, STALLED_MS);
    }
  } finally {
    stall.cancel();
    call.cancel();
    client.close();
  }
}
