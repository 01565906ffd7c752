/** A transport that counts each member's read replies on session streams, and how many of them were delayed. */
import { GrpcTransport } from '../../../../../client/transport/grpc-transport.ts';
import type { Connection, Stream, StreamHandler, Transport } from '../../../../../client/transport/transport.ts';
import { eachReply, serverFrame } from '../../../../../client/wire/server-frames.ts';

/** The field number of `Reply.range`. */
const rangeField = 3;

export interface ReadCounts {
  answers: number;
  /** The replies that arrived after the reply to a later request, which shows that the read waited on the member. */
  overtaken: number;
}

export class CountingTransport implements Transport {
  /** The counts by member address. */
  readonly counts = new Map<string, ReadCounts>();
  readonly #transport = new GrpcTransport();

  connect(address: string): Connection {
    const connection = this.#transport.connect(address);
    const counts = this.counts.get(address) ?? { answers: 0, overtaken: 0 };
    this.counts.set(address, counts);
    return {
      unary: (...call) => connection.unary(...call),
      stream: (method, metadata, handler): Stream => connection.stream(method, metadata, counted(handler, counts)),
      close: () => connection.close(),
    };
  }
}

function counted(handler: StreamHandler, counts: ReadCounts): StreamHandler {
  let newest = 0;
  return {
    onMessage(bytes) {
      if (serverFrame(bytes).kind === 'replies') {
        eachReply(bytes, 0, (number, field) => {
          if (field === rangeField) {
            counts.answers += 1;
            if (number < newest) counts.overtaken += 1;
          }
          newest = Math.max(newest, number);
        });
      }
      handler.onMessage(bytes);
    },
    onEnd: (status) => handler.onEnd(status),
  };
}
