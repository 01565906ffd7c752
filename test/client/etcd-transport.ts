import type { CallStatus, Transport } from '../../client/transport/transport.ts';

const nothing = (): void => undefined;

/** Wraps a transport so that members look like etcd: Quorate's own streams, such as sessions, are unimplemented. */
export function asEtcd(network: Transport): Transport {
  const unknown: CallStatus = { name: 'UNIMPLEMENTED', text: 'unknown service', wasSent: true };
  return {
    connect(address) {
      const connection = network.connect(address);
      return {
        ...connection,
        unary(method, request, options, done) {
          if (!method.startsWith('/quorate.v1.Coordination/')) return connection.unary(method, request, options, done);
          queueMicrotask(() => done(unknown, undefined));
          return nothing;
        },
        stream(method, metadata, handler) {
          if (!method.startsWith('/quorate.')) return connection.stream(method, metadata, handler);
          queueMicrotask(() => handler.onEnd(unknown));
          return { send: nothing, pause: nothing, resume: nothing, cancel: nothing };
        },
      };
    },
  };
}
