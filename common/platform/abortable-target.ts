/**
 * grpc-js has no connect timeout, and closing a channel does not close a socket that is still connecting. It does pass each
 * resolved address to `net.connect` unchanged, so this resolver adds an AbortSignal to the results of the DNS resolver.
 */
import { setMaxListeners } from 'node:events';
import { type ChannelOptions, experimental } from '@grpc/grpc-js';

const SCHEME = 'quorate-dns';
const SIGNAL_OPTION = 'quorate.socket_signal';
const OFFSET_OPTION = 'quorate.address_offset';

class AbortableResolver implements experimental.Resolver {
  readonly #dns: experimental.Resolver;

  constructor({ path }: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
    const signal = options[SIGNAL_OPTION] as AbortSignal;
    const withSignal = ({ addresses }: experimental.Endpoint): experimental.Endpoint => ({
      addresses: addresses.map((address) => ({
        ...address,
        // grpc-js makes one pending retry even after the channel is closed. Given a signal that is already aborted,
        // `net.connect` would connect all the same and leak the socket. Throwing fails that retry before it connects.
        get signal() {
          signal.throwIfAborted();
          return signal;
        },
      })),
    });
    const rotated = (endpoints: readonly experimental.Endpoint[]): experimental.Endpoint[] => {
      const first = (options[OFFSET_OPTION] as number) % Math.max(1, endpoints.length);
      return [...endpoints.slice(first), ...endpoints.slice(0, first)];
    };
    this.#dns = experimental.createResolver(
      { scheme: 'dns', path },
      (result, ...rest) =>
        listener(result.ok ? { ok: true, value: rotated(result.value).map(withSignal) } : result, ...rest),
      options,
    );
  }

  static getDefaultAuthority({ path }: experimental.GrpcUri): string {
    return path;
  }

  updateResolution(): void {
    this.#dns.updateResolution();
  }

  destroy(): void {
    this.#dns.destroy();
  }
}

/**
 * Returns the target and options of a channel to `address` (host:port). Aborting `signal` destroys all its sockets. The
 * channel tries the name's IP addresses in a cycle that starts at the index `offset`.
 */
export function abortableTarget(
  address: string,
  signal: AbortSignal,
  offset = 0,
): { readonly target: string; readonly options: ChannelOptions } {
  // Each socket adds a listener, and a name can have many addresses.
  setMaxListeners(0, signal);
  experimental.registerResolver(SCHEME, AbortableResolver);
  return { target: `${SCHEME}:${address}`, options: { [SIGNAL_OPTION]: signal, [OFFSET_OPTION]: offset } };
}
