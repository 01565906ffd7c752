/** A name resolver for the application's own copy of `@grpc/grpc-js`, which is typed structurally and never imported. */
import { invalidArgument, messageOf } from '../../core/quorate-error.ts';
import { parseHostAndPort } from './address.ts';
import type { Registry } from './registry.ts';
import { ROUND_ROBIN, serviceConfigOf } from './service-config.ts';

/** The module `@grpc/grpc-js`, version 1.14 or later. */
export interface GrpcModule {
  readonly experimental: { registerResolver(scheme: string, resolver: never): void };
  readonly Metadata: new () => unknown;
}

type Listener = (endpoints: object, attributes: object, serviceConfig: object, note: string) => unknown;

const UNAVAILABLE = 14;

/**
 * Lets gRPC clients dial `quorate:///SERVICE`. Their calls go to the ready instances of `client.registry(SERVICE)`, round
 * robin unless the channel has a `grpc.service_config` that names another load balancing policy.
 *
 * @example
 * ```ts
 * registerResolver(grpc, client);
 * const greeter = new GreeterClient('quorate:///greeter', grpc.credentials.createInsecure());
 * ```
 */
export function registerResolver(grpc: GrpcModule, client: { registry(service: string): Registry }): void {
  // The interface of resolvers changed in 1.14, the release that added this function.
  if (!('statusOrFromValue' in Object(grpc?.experimental))) {
    throw invalidArgument('registerResolver needs the module @grpc/grpc-js, version 1.14 or later');
  }

  class Resolver {
    readonly #service: string;
    readonly #listener: Listener;
    readonly #config: object;
    #isEmpty = false;
    #watching: AbortController | undefined;

    constructor({ path }: { readonly path: string }, listener: Listener, options: Readonly<Record<string, unknown>>) {
      this.#service = path;
      this.#listener = listener;
      this.#config = serviceConfigOf(options['grpc.service_config']);
    }

    static getDefaultAuthority({ path }: { readonly path: string }): string {
      return path;
    }

    /** grpc-js calls this after each failed connection. Repeating the list would make it call again, in an endless loop. */
    updateResolution(): void {
      if (this.#watching !== undefined) return;
      this.#watching = new AbortController();
      void this.#watch(this.#watching.signal);
    }

    destroy(): void {
      this.#watching?.abort();
      this.#watching = undefined;
    }

    async #watch(signal: AbortSignal): Promise<void> {
      let details = 'the Quorate client is closed';
      try {
        for await (const { ready } of client.registry(this.#service).watch({ signal })) {
          const value = ready
            .flatMap(({ address }) => parseHostAndPort(address) ?? [])
            .map((one) => ({ addresses: [one] }));
          if (signal.aborted) return;
          this.#isEmpty = value.length === 0;
          this.#report({ ok: true, value });
          // With an empty list alone, calls would wait for their deadline.
          if (!signal.aborted && this.#isEmpty) this.#fail(`the service ${this.#service} has no ready instance`);
        }
      } catch (error) {
        details = messageOf(error);
      }
      if (signal.aborted) return;
      this.destroy();
      this.#fail(details);
    }

    #fail(details: string): void {
      const error = { code: UNAVAILABLE, details, metadata: new grpc.Metadata() };
      this.#report({ ok: false, error });
    }

    #report(endpoints: object): void {
      // Given an empty list, `pick_first` would keep sending calls to its last instance.
      const value = this.#isEmpty ? { ...this.#config, loadBalancingConfig: [ROUND_ROBIN] } : this.#config;
      this.#listener(endpoints, {}, { ok: true, value }, '');
    }
  }
  grpc.experimental.registerResolver('quorate', Resolver as never);
}
