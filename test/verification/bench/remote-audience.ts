/**
 * Runs a WatchAudience in a child process, so that the watchers and the writer do not share an event loop. Importing
 * this file gives the parent's API; running it is the child process.
 */
import { fileURLToPath } from 'node:url';
import { RemoteProcess, serve } from '../../harness/remote-process.ts';
import { type Arrivals, type AudienceOptions, type Received, WatchAudience } from './watch-audience.ts';

type Request =
  | { readonly kind: 'open'; readonly options: AudienceOptions }
  | { readonly kind: 'received'; readonly events: number }
  | { readonly kind: 'recordArrivals' }
  | { readonly kind: 'takeArrivals' };

export class RemoteAudience {
  readonly #process = new RemoteProcess<Request>(fileURLToPath(import.meta.url));

  /** Resolves once all watchers are created. */
  static async start(options: AudienceOptions): Promise<RemoteAudience> {
    const audience = new RemoteAudience();
    try {
      await audience.#process.call<void>({ kind: 'open', options });
    } catch (error) {
      audience.end();
      throw error;
    }
    return audience;
  }

  received(events: number): Promise<Received> {
    return this.#process.call<Received>({ kind: 'received', events });
  }

  recordArrivals(): Promise<void> {
    return this.#process.call<void>({ kind: 'recordArrivals' });
  }

  takeArrivals(): Promise<Arrivals> {
    return this.#process.call<Arrivals>({ kind: 'takeArrivals' });
  }

  end(): void {
    this.#process.end();
  }
}

function serveAudience(): void {
  let audience: WatchAudience | undefined;
  const fail = serve(async (request: Request): Promise<unknown> => {
    if (request.kind === 'open') {
      audience = new WatchAudience(request.options, (error) => fail(error.message));
      return audience.created();
    }
    if (audience === undefined) throw new Error('not open');
    switch (request.kind) {
      case 'received':
        return audience.received(request.events);
      case 'recordArrivals':
        return audience.recordArrivals();
      case 'takeArrivals':
        return audience.takeArrivals();
    }
  });
}

if (process.argv[1] === fileURLToPath(import.meta.url)) serveAudience();
