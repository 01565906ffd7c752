/** Builds states of several shapes, and prints the estimated and the measured heap of each. Needs `--expose-gc`. */
import { getHeapSpaceStatistics } from 'node:v8';
import { decodeCommand, encodeCommand } from '../../../server/node/codec/command-codec.ts';
import type { Command } from '../../../server/state/model/command.ts';
import { StateMachine } from '../../../server/state/state-machine.ts';
import { del, grant, put, sessionOpen } from './commands.ts';
import { acquire } from './grant-commands.ts';

const COUNT = 30_000;
const keyOf = (n: number): string => `jobs/${String(Math.imul(n, 0x9e37_79b1) >>> 0).padStart(30, '0')}`;
const leaseOf = (n: number): bigint => 2n ** 60n + BigInt(n);
const lock = (n: number, metadata: string): Command[] => [
  ...(n % 1_000 === 0 ? [grant(leaseOf(n))] : []),
  acquire(keyOf(n), leaseOf(n - (n % 1_000)), { names: [keyOf(n)], owner: `owner ${n}`, metadata }),
];

const SHAPES: Readonly<Record<string, { count?: number; commands: (n: number) => Command[] }>> = {
  'small keys': { commands: (n) => [put(keyOf(n), `value ${n}`)] },
  'values of 1 KB': { commands: (n) => [put(keyOf(n), 'x'.repeat(1_000))] },
  'values of 88 KB': { count: 300, commands: (n) => [put(keyOf(n), 'x'.repeat(88_000))] },
  'deleted keys': { commands: (n) => [put(keyOf(n), 'value'), del(keyOf(n))] },
  'keys with three versions': { commands: (n) => [1, 2, 3].map((value) => put(keyOf(n), `value ${value}`)) },
  'versions of one key': { count: 300_000, commands: (n) => [put('hot', `value ${n}`)] },
  'keys on one lease': { commands: (n) => [grant(leaseOf(0)), put(keyOf(n), 'value', { lease: leaseOf(0) })] },
  'keys on their own leases': { commands: (n) => [grant(leaseOf(n)), put(keyOf(n), 'value', { lease: leaseOf(n) })] },
  locks: { commands: (n) => lock(n, '') },
  'locks with metadata': { count: 5_000, commands: (n) => lock(n, 'x'.repeat(4_000)) },
  sessions: { commands: (n) => [sessionOpen(`client ${keyOf(n)}`)] },
  users: {
    commands: (n) => [{ kind: 'changeAuth', change: { kind: 'addUser', name: keyOf(n), password: 'x'.repeat(90) } }],
  },
};

function heapBytes(figure: 'space_size' | 'space_used_size'): number {
  for (let time = 0; time < 3; time += 1) globalThis.gc?.();
  return getHeapSpaceStatistics().reduce(
    (sum, space) => sum + (space.space_name.startsWith('new_') ? 0 : space[figure]),
    0,
  );
}

function ratioOf(name: string, { count = COUNT, commands }: (typeof SHAPES)[string]): number {
  const figure = name === 'values of 88 KB' ? 'space_size' : 'space_used_size';
  const before = heapBytes(figure);
  const machine = StateMachine.create({ members: [] });
  for (let n = 0; n < count; n += 1) {
    // A command is decoded from the log, so its strings are flat copies.
    for (const command of commands(n))
      machine.apply(decodeCommand(encodeCommand({ member: 1n, boot: 1, seq: 1 }, command)).command);
  }
  const measured = heapBytes(figure) - before;
  return machine.heapBytes / measured;
}

console.log(
  JSON.stringify(Object.fromEntries(Object.entries(SHAPES).map(([name, shape]) => [name, ratioOf(name, shape)]))),
);
