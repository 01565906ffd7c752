/** How a member whose state was refuted gets the leader's: it asks for it before it takes part again, and so before it listens. */
import type { Server, ServerWritableStream } from '@grpc/grpc-js';
import { status } from '@grpc/grpc-js';
import { FetchStateRequest, type Hello, PeerDefinition, SnapshotChunk } from '@quorate/proto/quorate/internal/peer.js';
import type { Clock } from '../../lib/clock.js';
import { decodeMessage, encodeMessage } from '../framing/codec.js';
import { drained } from '../call/drained.js';
import type { Asked } from './describe.js';
import { peerClient } from './peer-client.js';
import { passThrough } from './peer-link.js';

const FETCH_PATH = `/${PeerDefinition.fullName}/${PeerDefinition.methods.fetchState.name}`;
/** A side that hears nothing of the other one for so long gives up. */
const STALLED_MS = 30_000;

/** The state at one moment, in the chunks of a snapshot. */
export interface StateSource {
  /** Undefined at the end. */
  nextChunk(): Promise<Buffer | undefined>;
  close(): Promise<void>;
}

export interface FetchPorts {
  /** Why whoever says this hello gets nothing. */
  readonly refusalOf: (hello: Hello | undefined) => string | undefined;
  /** Rejects unless this member leads. */
  readonly openState: () => Promise<StateSource>;
  readonly clock: Clock;
}

type FetchCall = ServerWritableStream<Buffer, Buffer>;

export function serveState(server: Server, ports: FetchPorts): void {
  const serve = (call: FetchCall): void => {
    give(call, ports).then(
      () => call.end(),
      (error: unknown) => call.emit('error', { code: status.FAILED_PRECONDITION, details: String(error) }),
    );
  };
  server.register(FETCH_PATH, serve, passThrough, passThrough, 'serverStream');
}

async function give(call: FetchCall, { refusalOf, openState, clock }: FetchPorts): Promise<void> {
  const refusal = refusalOf(decodeMessage(FetchStateRequest, call.request).hello);
  if (refusal !== undefined) throw new Error(refusal);
  const over = new AbortController();
  call.once('cancelled', () => over.abort());
  const state = await openState();
  try {
    for (let data = await state.nextChunk(); data !== undefined; data = await state.nextChunk()) {
      const hasRoom = call.write(encodeMessage(SnapshotChunk, { chunk: { $case: 'data', value: data } }));
      const stall = clock.setTimer(() => over.abort(), STALLED_MS);
      if (!hasRoom) await drained(call, over.signal);
      stall.cancel();
      if (over.signal.aborted) throw new Error('nobody takes the state');
    }
  } finally {
    await state.close();
  }
}

/** `take` is given one chunk after the other. Rejects with what the member says against it, or with what `take` does. */
export async function fetchState(
  { url, certificates }: Asked,
  hello: Hello,
  take: (chunk: Buffer) => Promise<void>,
  clock: Clock,
): Promise<void> {
  const client = peerClient(url, certificates);
  const request = encodeMessage(FetchStateRequest, { hello });
  const call = client.makeServerStreamRequest(FETCH_PATH, passThrough, passThrough, request);
  // The loop hears of it; what comes after its end concerns nobody.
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
