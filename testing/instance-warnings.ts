/** Collects the signs that an instance's code escaped the test, so that a passing run may have missed a bug. */
import { messageOf, propertyOf } from '../client/core/quorate-error.ts';
import { applicationFrame, signatureOf } from './application-frame.ts';
import type { RealWait } from './globals/real-waits.ts';

const REMEDIES: Readonly<Record<RealWait, string>> = {
  'a real timer': 'Pass { virtualGlobals: true } to explore',
  'real I/O': 'Replace the I/O with a fake, or wrap it in trackCalls or process.track',
};
const PROGRAMMING_ERRORS: ReadonlySet<string> = new Set(['TypeError', 'ReferenceError', 'RangeError', 'SyntaxError']);
const FRAMES_MAX = 5;
const WARNINGS_MAX = 20;

export class InstanceWarnings {
  /** The first warning of each sort. */
  readonly texts = new Map<string, string>();

  /** `stack` is the stack trace of the call that started the wait. */
  realWait(instance: string, wait: RealWait, stack: string): void {
    const place = applicationFrame(stack);
    this.#add(
      wait,
      `the instance ${JSON.stringify(instance)} waited on ${wait}${place === undefined ? '' : ` ${place}`}. Virtual time ` +
        `does not wait for it, so the code after it may never run. ${REMEDIES[wait]}`,
    );
  }

  untrackedCallback(method: string, place: string): void {
    this.#add(
      'callback',
      `${JSON.stringify(method)} of a dependency was called with a callback at ${place}, and did not call it in time. ` +
        'Virtual time does not wait for that callback. Register a listener with "on", or wrap a slow call in cluster.track',
    );
  }

  staleReplay(difference: string): void {
    this.#add('replay', `the replay no longer matches: ${difference}. Run explore without replay to record a new one`);
  }

  asyncPart(place: string): void {
    this.#add(
      'async part',
      `a query builder got an async function at ${place}, which runs outside of virtual time and faults`,
    );
  }

  closeFailed(error: unknown): void {
    this.#add('close', `closing a dependency of trackCalls failed, so its connection may be open: ${messageOf(error)}`);
  }

  /** Receives an error that the SDK has caught. Other errors than programming errors may be intended. */
  caught(client: string, source: string, error: unknown): void {
    const name = String(propertyOf(error, 'name'));
    // `fetch` reports a network error as a TypeError with a cause.
    if (!PROGRAMMING_ERRORS.has(name) || propertyOf(error, 'cause') !== undefined) return;
    const frames = String(propertyOf(error, 'stack'))
      .split('\n')
      .filter((line) => /^\s+at /.test(line));
    this.#add(
      `caught ${signatureOf(error)}`,
      `a ${name} was thrown in a job of ${JSON.stringify(client)}, where the ` +
        `SDK catches it: ${messageOf(error).split('\n')[0]}. Report it with cluster.fail(error). It was in ${source}` +
        frames
          .slice(0, FRAMES_MAX)
          .map((frame) => `\n${frame}`)
          .join(''),
    );
  }

  #add(sort: string, text: string): void {
    if (!this.texts.has(sort) && this.texts.size < WARNINGS_MAX) this.texts.set(sort, text);
  }
}
