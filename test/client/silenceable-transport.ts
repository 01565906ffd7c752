/** An in-process transport that tracks unfinished calls, and that a test can mute. */
import { type InProcessMember, MemoryTransport } from '../../client/transport/memory-transport.ts';
import type { Connection, Transport } from '../../client/transport/transport.ts';

export class SilenceableTransport implements Transport {
  /** The calls and streams that have not ended. */
  readonly open = new Set<{ readonly method: string }>();
  /** If true, stream messages are dropped in both directions. */
  isMute = false;
  readonly #member: InProcessMember;

  constructor(member: InProcessMember) {
    this.#member = member;
  }

  connect(address: string): Connection {
    const connection = new MemoryTransport(new Map([[address, this.#member]])).connect(address);
    return {
      unary: (method, request, options, done) => {
        const call = { method };
        this.open.add(call);
        return connection.unary(method, request, options, (status, answer) => {
          this.open.delete(call);
          done(status, answer);
        });
      },
      stream: (method, metadata, handler) => {
        const call = { method };
        this.open.add(call);
        const stream = connection.stream(method, metadata, {
          onMessage: (bytes) => {
            if (!this.isMute) handler.onMessage(bytes);
          },
          onEnd: (status) => {
            this.open.delete(call);
            handler.onEnd(status);
          },
        });
        return {
          send: (bytes, done) => {
            if (!this.isMute) stream.send(bytes, done);
          },
          pause: () => stream.pause(),
          resume: () => stream.resume(),
          cancel: () => stream.cancel(),
        };
      },
      close: () => connection.close(),
    };
  }
}
