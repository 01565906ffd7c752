/**
 * grpc-js has no connect timeout, and closing a channel does not close a socket that is still connecting. It does pass each
 * resolved address to `net.connect` unchanged, so this resolver adds an AbortSignal to the results of grpc-js's own resolvers.
 */
import { setMaxListeners } from 'node:events';
import { type ChannelOptions, experimental } from '@grpc/grpc-js';

const SCHEME_PREFIX = 'quorate-';
const SCHEMES = ['dns', 'unix'] as const;
const SIGNAL_OPTION = 'quorate.socket_signal';
const OFFSET_OPTION = 'quorate.address_offset';

const innerSchemeOf = ({ scheme = '' }: experimental.GrpcUri): string => scheme.slice(SCHEME_PREFIX.length);

class AbortableResolver implements experimental.Resolver {
  readonly #inner: experimental.Resolver;

  constructor(uri: experimental.GrpcUri, listener: experimental.ResolverListener, options: ChannelOptions) {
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
    const onResult: experimental.ResolverListener = (result, ...rest) => {
      // grpc-js delivers a pending result even after the channel is closed. The channel would then reconnect forever.
      // Returning true reports the dropped result as accepted, so that the DNS resolver does not retry.
      if (signal.aborted) return true;
      return listener(result.ok ? { ok: true, value: rotated(result.value).map(withSignal) } : result, ...rest);
    };
    this.#inner = experimental.createResolver({ ...uri, scheme: innerSchemeOf(uri) }, onResult, options);
  }

  static getDefaultAuthority(uri: experimental.GrpcUri): string {
    return innerSchemeOf(uri) === 'unix' ? 'localhost' : uri.path;
  }

  updateResolution(): void {
    this.#inner.updateResolution();
  }

  destroy(): void {
    this.#inner.destroy();
  }
}

/**
 * Returns the target and options of a channel to `uri` (`dns:host:port` or `unix:path`). Aborting `signal` destroys all
 * its sockets. For a host name, the channel tries its IP addresses in a cycle that starts at the index `offset`.
 */
export function abortableTarget(
  uri: `${(typeof SCHEMES)[number]}:${string}`,
  signal: AbortSignal,
  offset = 0,
): { readonly target: string; readonly options: ChannelOptions } {
  // Each socket adds a listener, and a name can have many addresses.
  setMaxListeners(0, signal);
  for (const scheme of SCHEMES) experimental.registerResolver(SCHEME_PREFIX + scheme, AbortableResolver);
  return { target: SCHEME_PREFIX + uri, options: { [SIGNAL_OPTION]: signal, [OFFSET_OPTION]: offset } };
}
