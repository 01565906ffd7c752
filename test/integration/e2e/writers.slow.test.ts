/**
 * Runs the workload against fake members, to verify that its histories are sensitive enough: a recorded history must
 * pass the checkers, and must fail them after any one of several small changes.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { status } from '@grpc/grpc-js';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { seededRandom } from '../../../server/lib/random.ts';
import { type AppendRecord, decodeList } from '../../verification/checkers/append-op.ts';
import type { FinalHistory } from '../../verification/checkers/final-history.ts';
import { KvSpec } from '../../verification/checkers/kv-spec.ts';
import type { Answer, KeyValue, Operation } from '../../verification/checkers/operation.ts';
import { putsOf } from '../../verification/checkers/operation-facts.ts';
import { CallError } from '../../harness/cluster-outcome.ts';
import { History, isAcknowledged } from './history.ts';
import { type Evidence, violationsOf } from './history-checks.ts';
import type { CallTarget, SentCall } from './member-calls.ts';
import { Writers } from './writers.ts';

const seed = 7;
const writerCount = 6;
const operationsMin = 2_000;
const ackTimeoutMs = 5_000;
/** Percentages of calls that time out (applied or not), and of calls that are rejected. */
const silentPercent = 2;
const refusedPercent = 2;

/** A fake cluster: all members share one store, so none ever lags. */
class Store {
  readonly #spec = new KvSpec(1);
  readonly #random = seededRandom(seed);

  target(name: string): CallTarget {
    return {
      name,
      client: {
        put: async (key, value) => this.#answer({ kind: 'put', key, value }).header,
        range: async (query) => {
          const call = { revision: 0, limit: 0, ...query, kind: 'range', read: 'linearizable' } as const;
          const { header, answer } = this.#answer(call);
          if (answer.kind !== 'range') throw new Error(`a range was answered with a ${answer.kind}`);
          return { ...header, ...answer };
        },
        txn: async (call) => {
          const { header, answer } = this.#answer(call);
          if (answer.kind !== 'txn') throw new Error(`a transaction was answered with a ${answer.kind}`);
          return { ...header, ...answer };
        },
      },
    };
  }

  held(): FinalHistory {
    const { revision } = this.#spec;
    const all = new Map<string, KeyValue>();
    for (let at = 1; at <= revision; at += 1) {
      for (const key of this.#spec.writtenAt(at)) {
        const kv = this.#spec.get(key, at);
        if (kv !== undefined) all.set(`${at} ${key}`, kv);
      }
    }
    const isCurrent = (kv: KeyValue): boolean => this.#spec.get(kv.key)?.modRevision === kv.modRevision;
    const current = [...all.values()].filter(isCurrent).sort((a, b) => (a.key < b.key ? -1 : 1));
    return { revision, current, past: [...all.values()].filter((kv) => !isCurrent(kv)) };
  }

  #answer(call: SentCall): { header: { revision: number; term: number; memberId: bigint }; answer: Answer } {
    const draw = this.#random.below(100);
    if (draw < refusedPercent) throw new CallError('failed', status.UNAVAILABLE, 'etcdserver: no leader');
    const isSilent = draw < refusedPercent + silentPercent;
    if (isSilent && this.#random.below(2) === 0) throw silence();
    const answer = call.kind === 'range' ? this.#spec.range(call) : this.#spec.apply(call);
    if (isSilent) throw silence();
    if (typeof answer === 'string') throw new Error(`the store refused: ${answer}`);
    return { header: { revision: this.#spec.revision, term: 1, memberId: 1n }, answer };
  }
}

function silence(): CallError {
  return new CallError('unknown', status.DEADLINE_EXCEEDED, 'Deadline exceeded');
}

let folder = '';
let recorded: Evidence = { operations: [], appends: [], members: {}, firstRevision: 1 };

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), 'quorate-writers-'));
  const run = { type: 'run', program: 'made up', seed, startedAt: '' } as const;
  const history = new History(run, join(folder, 'history.jsonl'));
  const store = new Store();
  const members = ['m1', 'm2', 'm3'].map((name) => store.target(name));
  const writers = new Writers({ count: writerCount, members, history, random: seededRandom(seed) });
  while (history.operations.length < operationsMin) await history.untilAcknowledged(0, ackTimeoutMs);
  await writers.stop();
  await history.close();
  const held = store.held();
  const { operations, appends } = history;
  recorded = { operations, appends, members: { m1: held, m2: held, m3: held }, firstRevision: 1 };
});

afterAll(() => rm(folder, { recursive: true }));

describe('the consistency checks of a history from concurrent writers', () => {
  it('accept the unmodified history', () => {
    expect(violationsOf(recorded)).toEqual([]);
  });

  it('are tested on a history that has successful, failed and indeterminate calls', () => {
    const kinds = new Set(recorded.operations.map(({ outcome }) => outcome.kind));
    expect([...kinds].sort()).toEqual(['failed', 'ok', 'unknown']);
    expect(new Set(recorded.appends.map(({ outcome }) => outcome))).toContain('ok');
  });

  it('detect an acknowledged write that is missing on every member', () => {
    const { key } = putsAcknowledged().at(-3)?.call ?? {};
    const without = withHeld((held) => ({ ...held, current: held.current.filter((kv) => kv.key !== key) }));
    expect(failedCheckers(without)).toEqual(['revision order', 'members']);
  });

  it('detect a write that is missing on one member', () => {
    const { key } = putsAcknowledged().at(-3)?.call ?? {};
    const { m1 } = recorded.members;
    if (m1 === undefined) throw new Error('no member');
    const members = { ...recorded.members, m2: { ...m1, current: m1.current.filter((kv) => kv.key !== key) } };
    expect(failedCheckers({ ...recorded, members })).toEqual(['members']);
  });

  it('detect a rejected write that was applied', () => {
    const [operation] = putsAcknowledged();
    const outcome = { kind: 'failed', code: 'UNAVAILABLE: etcdserver: no leader' } as const;
    expect(failedCheckers(withOperation(operation, { outcome }))).toEqual(['revision order', 'members']);
  });

  it('detect two writes with swapped revisions', () => {
    const [one, , other] = putsAcknowledged();
    const swapped = withOperation(one, { outcome: other.outcome });
    const both = withOperation(other, { outcome: one.outcome }, swapped);
    expect(failedCheckers(both)).toEqual(['revision order', 'members']);
  });

  it('detect a read of an overwritten value', () => {
    const [read, stale] = staleRead();
    const { outcome } = read;
    if (outcome.kind !== 'ok') throw new Error('not answered');
    const answer = { kind: 'range', kvs: [stale], more: false, count: 1 } as const;
    expect(failedCheckers(withOperation(read, { outcome: { ...outcome, answer } }))).toEqual([
      'revision order',
      'linearizability',
    ]);
  });

  it('detect a stale read whose header has the matching old revision', () => {
    const [read, stale] = staleRead();
    const answer = { kind: 'range', kvs: [stale], more: false, count: 1 } as const;
    const outcome = { kind: 'ok', revision: stale.modRevision, answer } as const;
    expect(failedCheckers(withOperation(read, { outcome }))).toEqual(['revision order', 'linearizability']);
  });

  it('detect a transaction that misses an earlier list append', () => {
    const { appends } = recorded;
    const index = appends.findLastIndex(hasRead);
    const appended = appends[index];
    if (appended === undefined) throw new Error('no list was read');
    const ops = appended.ops.map((op) => (op.kind === 'read' ? { ...op, list: op.list.slice(0, -1) } : op));
    expect(failedCheckers({ ...recorded, appends: appends.with(index, { ...appended, ops }) })).toEqual([
      'append cycles',
    ]);
  });
});

/** Returns the names of the checkers that report a violation. */
function failedCheckers(evidence: Evidence): readonly string[] {
  return [...new Set(violationsOf(evidence).map((violation) => violation.slice(0, violation.indexOf(':'))))];
}

function withHeld(change: (held: FinalHistory) => FinalHistory): Evidence {
  const members = Object.entries(recorded.members).map(([name, held]) => [name, change(held)] as const);
  return { ...recorded, members: Object.fromEntries(members) };
}

function withOperation(operation: Operation, change: Partial<Operation>, evidence = recorded): Evidence {
  const { operations } = evidence;
  return { ...evidence, operations: operations.with(operations.indexOf(operation), { ...operation, ...change }) };
}

/** Returns the acknowledged puts to keys that are written only once. */
function putsAcknowledged(): readonly [PutOperation, PutOperation, PutOperation, ...PutOperation[]] {
  const [one, two, three, ...others] = recorded.operations.filter(isFreshPut);
  if (one === undefined || two === undefined || three === undefined) throw new Error('too few writes');
  return [one, two, three, ...others];
}

interface PutOperation extends Operation {
  readonly call: Extract<Operation['call'], { kind: 'put' }>;
}

function isFreshPut(operation: Operation): operation is PutOperation {
  const { call } = operation;
  return call.kind === 'put' && call.key.startsWith('fresh/') && isAcknowledged(operation);
}

/** Returns a linearizable read of a register, and a version that was overwritten long before that read. */
function staleRead(): readonly [Operation, KeyValue] {
  for (const operation of recorded.operations.toReversed()) {
    const { call, outcome } = operation;
    if (call.kind !== 'range' || call.read !== 'linearizable' || !call.key.startsWith('r')) continue;
    const shown = outcome.kind === 'ok' && outcome.answer.kind === 'range' ? outcome.answer.kvs[0] : undefined;
    const older = recorded.members['m1']?.past.filter((kv) => kv.key === call.key && kv.version <= 3) ?? [];
    const [first] = older.filter(({ version }) => version === 1);
    if (shown === undefined || shown.version <= 3 || first === undefined) continue;
    // An unacknowledged write could have taken effect at any later time, so its value would not be stale.
    if (older.every(({ value }) => isCertain(value))) return [operation, first];
  }
  throw new Error('no register was read after several writes');
}

function hasRead({ ops, outcome }: AppendRecord): boolean {
  return outcome === 'ok' && ops.some((op) => op.kind === 'read' && op.list.length > 1 && isCertain(op.list.at(-1)));
}

/** Returns whether a call that received a successful response wrote `value` or appended it to a list. */
function isCertain(value: string | undefined): boolean {
  return recorded.operations.some(
    ({ call, outcome }) => outcome.kind === 'ok' && putsOf(call).some((put) => decodeList(put.value).at(-1) === value),
  );
}
