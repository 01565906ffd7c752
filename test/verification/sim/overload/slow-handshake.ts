/** A transport whose keepalive streams need several iterations of the event loop to open, like a connection with TLS. */
import type { Transport } from '../../../../client/transport/transport.ts';
import type { SdkProcess } from '../world/workload-deps.ts';

const ITERATIONS = 10;
/** In a process that stalls, a timer this short fires after the next stall. */
const ITERATION_MS = 1;

export function withSlowHandshake({ transport, clock }: SdkProcess): Transport {
  return {
    isSingleCluster: true,
    connect: (address) => {
      const connection = transport.connect(address);
      return {
        unary: (...args) => connection.unary(...args),
        close: () => connection.close(),
        stream: (method, metadata, handler) => {
          if (!method.endsWith('/LeaseKeepAlive')) return connection.stream(method, metadata, handler);
          let held: (() => void)[] | undefined = [];
          const whenOpen = (action: () => void): void => (held === undefined ? action() : void held.push(action));
          const open = (left: number): void => {
            if (left > 0) return void clock.setTimer(() => open(left - 1), ITERATION_MS);
            for (const action of held ?? []) action();
            held = undefined;
          };
          open(ITERATIONS);
          const stream = connection.stream(method, metadata, {
            onMessage: (bytes) => whenOpen(() => handler.onMessage(bytes)),
            onEnd: (status) => whenOpen(() => handler.onEnd(status)),
          });
          return {
            send: (bytes, done) => whenOpen(() => stream.send(bytes, done)),
            pause: () => stream.pause(),
            resume: () => stream.resume(),
            cancel: () => stream.cancel(),
          };
        },
      };
    },
  };
}
