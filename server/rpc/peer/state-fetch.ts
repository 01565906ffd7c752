/** How a member whose state was refuted gets the leader's: it asks for it before it takes part again, and so before it listens. */
import { status } from '@grpc/grpc-js';
import { FetchStateRequest, type Hello, PeerDefinition, SnapshotChunk } from '@quorate/proto/quorate/internal/peer.js';
import type { Clock } from '../../lib/clock.js';
import { decodeMessage, encodeMessage, passBytes } from '../framing/codec.js';
import { withRequest } from '../call/message-stream.js';
import { ResponseWriter } from '../call/open-stream.js';
import { type MethodRegistry, methodPath } from '../call/registry.js';
import type { Asked } from './describe.js';
import { peerClient } from './peer-client.js';

const FETCH_PATH = methodPath(PeerDefinition, PeerDefinition.methods.fetchState);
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

export function serveState(methods: MethodRegistry, ports: FetchPorts): void {
  const serve = withRequest((stream, request) => {
    const writer = new ResponseWriter(stream);
    sendState(writer, request, ports).then(
      () => stream.end(),
      (error: unknown) => stream.end({ code: status.FAILED_PRECONDITION, details: String(error) }),
    );
    return writer;
  });
  methods.streams.set(FETCH_PATH, serve);
}

async function sendState(writer: ResponseWriter, request: Buffer, ports: FetchPorts): Promise<void> {
  const refusal = ports.refusalOf(decodeMessage(FetchStateRequest, request).hello);
  if (refusal !== undefined) throw new Error(refusal);
  const state = await ports.openState();
  try {
    for (let data = await state.nextChunk(); data !== undefined; data = await state.nextChunk()) {
      const message = encodeMessage(SnapshotChunk, { chunk: { $case: 'data', value: data } });
      const stall = ports.clock.setTimer(() => writer.abort(new Error('the receiver stopped reading')), STALLED_MS);
      await writer.send(message).finally(() => stall.cancel());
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
  const call = client.makeServerStreamRequest(FETCH_PATH, passBytes, passBytes, request);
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
