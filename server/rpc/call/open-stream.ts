/** Lets a streaming method be written as an async function that sends responses in a loop. */
import type { Logger } from '../../lib/logger.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { Caller } from '../../state/model/caller.ts';
import { wireStatusOf } from './errors.ts';
import type { MessageStream, StreamReader } from './message-stream.ts';
import type { StreamCalls } from './registry.ts';
import type { StreamGuard } from './stream-guard.ts';

/** The dependencies of a service's streaming methods. */
export interface StreamDeps {
  readonly streams: StreamCalls;
  readonly guard: StreamGuard;
  readonly logger: Logger;
}

/** The request options of a stream, to pass on to the member. `signal` is aborted when the stream must end. */
export interface StreamOptions {
  readonly signal: AbortSignal;
  readonly caller: Caller;
}

/** Turns the backpressure and close events of a stream into a promise and an AbortSignal. */
export class ResponseWriter implements Pick<StreamReader, 'drained' | 'closed'> {
  readonly #stream: MessageStream;
  readonly #aborter = new AbortController();
  #wake: (() => void) | undefined;

  constructor(stream: MessageStream) {
    this.#stream = stream;
  }

  /** Aborted by `abort`, or with CANCELED when the stream closes. */
  get signal(): AbortSignal {
    return this.#aborter.signal;
  }

  /** Writes a message and waits until the stream accepts more. Rejects with the reason if `signal` is aborted. */
  async send(message: Buffer): Promise<void> {
    this.signal.throwIfAborted();
    if (this.#stream.write(message)) return;
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
    });
    this.signal.throwIfAborted();
  }

  abort(reason: Error): void {
    this.#aborter.abort(reason);
    this.#wake?.();
  }

  drained(): void {
    this.#wake?.();
  }

  closed(): void {
    this.abort(new QuorateError('CANCELED'));
  }
}

/**
 * Runs the streaming handler `work`, and ends the stream with OK or with its error. Its signal is aborted on
 * cancellation, shutdown, leader loss or invalid credentials. `method` names the call in the error log.
 */
export function openStream(
  stream: MessageStream,
  { guard, logger, followsChanges = false }: StreamDeps & { readonly followsChanges?: boolean },
  method: string,
  work: (writer: ResponseWriter, options: StreamOptions) => Promise<void>,
): ResponseWriter {
  const writer = new ResponseWriter(stream);
  const unsubscribe = guard.subscribe(stream, (error) => writer.abort(error), { followsChanges });
  work(writer, { signal: writer.signal, caller: guard.callerOf(stream) })
    .then(
      () => stream.end(),
      (error: unknown) => {
        const status = wireStatusOf(error);
        if (status.isUnexpected) logger.error('request failed with an unexpected error', { method, error });
        stream.end(status);
      },
    )
    .finally(unsubscribe);
  return writer;
}
