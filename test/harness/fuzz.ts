/**
 * Mutation fuzzing for parsers. Files named `*.fuzz.test.ts` run with a fixed seed in CI, and with new seeds and more inputs in
 * `npm run test:nightly`. A failure prints its seed and its input.
 */
import { getHeapStatistics } from 'node:v8';
import { Worker } from 'node:worker_threads';
import * as fc from 'fast-check';
import { firstSeed, runs } from './seed.ts';

const HANG_MS = 30_000;
/** Per input. Far above what any parser needs for these inputs, because garbage counts too. */
const MEMORY_GROWTH_BYTES_MAX = 128 * 1024 * 1024;

/** Only another thread can end a synchronous endless loop. It receives each input before the parser does. */
const WATCHDOG = `
  const { parentPort, workerData } = require('node:worker_threads');
  let timer;
  parentPort.on('message', (input) => {
    clearTimeout(timer);
    timer = setTimeout(() => {
      require('node:fs').writeSync(2, 'A parser hangs with seed ' + workerData + ' on input ' + input + '\\n');
      process.kill(process.pid, 'SIGKILL');
    }, ${HANG_MS});
  });`;

/** Varints at the limits of 31, 32, 53 and 64 bits, and one that is too long. */
const VARINTS = ['ffffffff07', 'ffffffff0f', '8080808010', 'ffffffffffffff0f', 'ffffffffffffffffff01', '80'.repeat(11)];

const newBytes = fc.oneof(
  fc.uint8Array({ minLength: 1, maxLength: 2 }),
  fc.nat(15).map((byte) => Buffer.of(byte)),
  fc
    .tuple(fc.integer({ min: 1, max: 8 }), fc.constantFrom(0, 0x7f, 0xff))
    .map(([size, byte]) => Buffer.alloc(size, byte)),
  fc.constantFrom(...VARINTS).map((hex) => Buffer.from(hex, 'hex')),
);

/** Each edit receives the input from its offset on, and returns the replacement. */
const edit = fc.oneof(
  { weight: 8, arbitrary: newBytes.map((bytes) => (rest: Buffer) => [bytes, rest.subarray(bytes.length)]) },
  {
    weight: 2,
    arbitrary: fc.nat(7).map((bit) => (rest: Buffer) => [Buffer.of((rest[0] ?? 0) ^ (1 << bit)), rest.subarray(1)]),
  },
  { weight: 2, arbitrary: newBytes.map((bytes) => (rest: Buffer) => [bytes, rest]) },
  { weight: 1, arbitrary: fc.nat(16).map((size) => (rest: Buffer) => [rest.subarray(size)]) },
  { weight: 1, arbitrary: fc.constant((): Buffer[] => []) },
  {
    weight: 1,
    arbitrary: fc.tuple(fc.nat(32), fc.constantFrom(1, 2, 200)).map(([size, times]) => (rest: Buffer) => [
      ...Array<Buffer>(times).fill(rest.subarray(0, size)),
      rest,
    ]),
  },
);

/** Returns `valid` with up to three edits, each of which overwrites, flips, inserts, removes, truncates or repeats bytes. */
export function mutationsOf(valid: Uint8Array, offset = fc.nat(valid.length)): fc.Arbitrary<Buffer> {
  return fc.array(fc.tuple(fc.noBias(offset), edit), { minLength: 1, maxLength: 3 }).map((edits) => {
    let input = Buffer.from(valid);
    for (const [at, apply] of edits) input = Buffer.concat([input.subarray(0, at), ...apply(input.subarray(at))]);
    return input;
  });
}

interface FuzzOptions {
  /** The error with which the parser may reject a mutation. By default it must not throw. */
  readonly rejection?: abstract new (
    ...args: never[]
  ) => Error;
  /** Defaults to `mutationsOf(valid)`. */
  readonly mutations?: fc.Arbitrary<Buffer>;
}

/** `parse` must accept `valid`. On each mutation it must end, use bounded memory, and throw nothing but `rejection`. */
export async function fuzz(
  valid: Uint8Array,
  parse: (input: Buffer) => unknown,
  { rejection, mutations = mutationsOf(valid) }: FuzzOptions = {},
): Promise<void> {
  await parse(Buffer.from(valid));
  const watchdog = new Worker(WATCHDOG, { eval: true, execArgv: [], workerData: firstSeed() });
  const inputs = mutations.map((input) => input.toString('hex'));
  const survives = fc.property(inputs, async (hex) => {
    watchdog.postMessage(hex);
    const before = usedBytes();
    try {
      await parse(Buffer.from(hex, 'hex'));
    } catch (error: unknown) {
      if (rejection === undefined || !(error instanceof rejection)) throw error;
    }
    const growth = usedBytes() - before;
    if (growth > MEMORY_GROWTH_BYTES_MAX) throw new Error(`the parser allocated ${growth} bytes`);
  });
  try {
    await fc.assert(survives, { numRuns: runs({ always: 100, nightly: 10_000 }), endOnFailure: true });
  } finally {
    await watchdog.terminate();
  }
}

function usedBytes(): number {
  const { used_heap_size: heap, external_memory: external } = getHeapStatistics();
  return heap + external;
}
