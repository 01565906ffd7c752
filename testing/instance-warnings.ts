/** Collects the signs that an instance's code escaped the test, so that a passing run may have missed a bug. */
import { messageOf, propertyOf } from '../client/core/quorate-error.js';
import { applicationFrame } from './application-frame.js';
import type { RealWait } from './globals/real-waits.js';

const REMEDIES: Readonly<Record<RealWait, string>> = {
  'a real timer': 'Pass { virtualGlobals: true } to explore',
  'real I/O': 'Replace the I/O with a fake, or wrap it in trackCalls or process.track',
};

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
    const remedy =
      'A callback runs outside of virtual time and faults. Use a form without one, or wrap the pool below it';
    this.#add(
      'callback',
      `${JSON.stringify(method)} of a dependency was called with a callback at ${place}. ${remedy}`,
    );
  }

  closeFailed(error: unknown): void {
    this.#add('close', `closing a dependency of trackCalls failed, so its connection may be open: ${messageOf(error)}`);
  }

  /** Receives what a client logs besides the message, such as the error of a cron job. */
  logged(client: string, detail: unknown): void {
    // Jest's errors have no name of their own.
    if (propertyOf(detail, 'name') !== 'AssertionError' && propertyOf(detail, 'matcherResult') === undefined) return;
    this.#add(
      'assertion',
      `an assertion failed in a job of ${JSON.stringify(client)}, where the SDK catches it: ` +
        `${messageOf(detail).split('\n')[0]}. Report it with cluster.fail(error)`,
    );
  }

  #add(sort: string, text: string): void {
    if (!this.texts.has(sort)) this.texts.set(sort, text);
  }
}
