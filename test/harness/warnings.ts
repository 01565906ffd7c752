/** Fails a test during which the process emits an unexpected warning, such as one about an ignored option. */
import { afterAll, afterEach, expect } from 'vitest';

/** In real time, a busy machine decides which warnings about leases and connections the SDK logs. Misuse still fails. */
const TIMING_WARNING = /^QuorateWarning: (?!.*\bignore[sd]\b)/;

const nextTick = process.nextTick.bind(process);
let emitted: string[] = [];
let allowed: RegExp[] = [];

// This replaces the listener with which Node.js prints warnings.
process.removeAllListeners('warning');
process.on('warning', ({ name, message }) => emitted.push(`${name}: ${message}`));

/** Allows the process warnings that match one of `patterns`, until the end of the test file. */
export function allowWarnings(...patterns: readonly RegExp[]): void {
  allowed.push(...patterns);
}

async function expectNoOtherWarning(): Promise<void> {
  // Node.js emits a warning in the tick after `emitWarning`.
  await new Promise((resolve) => nextTick(resolve));
  const unexpected = emitted.filter((text) => !allowed.some((pattern) => pattern.test(text)));
  emitted = [];
  expect(unexpected, 'process warnings that `allowWarnings` does not list').toEqual([]);
}

/** Registers the hooks for the next test file. */
export function failOnWarnings(): void {
  allowed = /\.(slow|long)\.test\.ts$/.test(expect.getState().testPath ?? '') ? [TIMING_WARNING] : [];
  afterEach(expectNoOtherWarning);
  afterAll(expectNoOtherWarning);
}
