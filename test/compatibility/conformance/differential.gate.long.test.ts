/**
 * Sends seeded random Range, Put, DeleteRange, Txn, Compact and lease requests to Quorate and etcd in lockstep, over
 * gRPC and over the JSON gateway. Responses and errors must be equal, except for IDs, terms and any order that etcd
 * leaves unspecified. Quorate is killed from time to time and restarts from its disk.
 *
 * QUORATE_SEED=123 repeats a run, and QUORATE_RUNS=200000 makes it longer.
 */
import { describe, expect, it } from 'vitest';
import { type Members, type Program, requirePeer, targetProgram, useMembers } from '../../harness/etcd.ts';
import { RawClient } from '../../harness/raw-client.ts';
import type { Caller } from './call.ts';
import { CallGenerator, sweep } from './call-generator.ts';
import { GatewayCaller } from './gateway-caller.ts';
import { Lockstep } from './lockstep.ts';
import { firstSeed, runs } from '../../harness/seed.ts';

const seed = firstSeed();
const calls = runs({ always: 1_200, nightly: 100_000 });
const controlCalls = Math.ceil(calls / 10);
const gatewayCalls = Math.ceil(calls / 10);
/** Generous: a run takes a few milliseconds per call. */
const timeoutMs = 120_000 + calls * 30;
const sweptRevisionsMax = 300;

/** The response kinds that the generator must cover in a full run. */
const expectedAnswers = [
  'range of more than 12 keys',
  'range of no keys',
  'range of some keys',
  'range: etcdserver: key is not provided',
  'range: etcdserver: mvcc: required revision has been compacted',
  'range: etcdserver: mvcc: required revision is a future revision',
  'put',
  'put: etcdserver: key is not provided',
  'put: etcdserver: key not found',
  'put: etcdserver: lease is provided',
  'put: etcdserver: request is too large',
  'put: etcdserver: requested lease not found',
  'put: etcdserver: value is provided',
  'put: grpc: received message larger than max (N vs. 2097152)',
  'deleteRange',
  'deleteRange: etcdserver: key is not provided',
  'txn that failed',
  'txn that succeeded',
  'txn: etcdserver: duplicate key given in txn request',
  'txn: etcdserver: key is not provided',
  'txn: etcdserver: key not found',
  'txn: etcdserver: lease is provided',
  'txn: etcdserver: mvcc: required revision has been compacted',
  'txn: etcdserver: mvcc: required revision is a future revision',
  'txn: etcdserver: requested lease not found',
  'txn: etcdserver: too many operations in txn request',
  'txn: etcdserver: value is provided',
  'compact',
  'leaseGrant',
  'leaseGrant: etcdserver: lease already exists',
  'leaseGrant: etcdserver: too large lease TTL',
  'leaseRevoke',
  'leaseRevoke: etcdserver: requested lease not found',
  'leaseTimeToLive',
  'compact: etcdserver: mvcc: required revision has been compacted',
  'compact: etcdserver: mvcc: required revision is a future revision',
];

interface Transport extends Caller {
  close(): void;
}

type TransportClass = new (endpoint: string) => Transport;

async function runLockstep(
  reference: Members,
  subject: Members,
  count: number,
  ClientOf: TransportClass,
): Promise<Lockstep> {
  const clients = [reference, subject].map((members) => new ClientOf(members.endpoints[0] ?? ''));
  const [expected, actual] = clients;
  if (expected === undefined || actual === undefined) throw new Error('two members are needed');
  const lockstep = new Lockstep(expected, actual);
  const generator = new CallGenerator(seed);
  // etcd 3.4.23 was seen to apply an entry twice after a kill, so only Quorate is made to come back from its disk.
  const restarts = subject.program === 'quorate' ? 3 : 0;
  const startedAt = performance.now();
  try {
    for (let stage = 1; stage <= restarts + 1; stage += 1) {
      const stageEnd = (count * stage) / (restarts + 1);
      while (lockstep.sent < stageEnd) await lockstep.send(generator.next(lockstep.history));
      if (stage <= restarts) await subject.restart(0);
    }
    for (const call of sweep(lockstep.history, sweptRevisionsMax)) await lockstep.send(call);
  } catch (error) {
    throw new Error(`QUORATE_SEED=${seed} repeats this: ${error instanceof Error ? error.message : String(error)}`);
  } finally {
    for (const client of clients) client.close();
  }
  const perSecond = Math.round((lockstep.sent / (performance.now() - startedAt)) * 1000);
  const tally = [...lockstep.tally].toSorted(([a], [b]) => (a < b ? -1 : 1));
  console.info(
    `${subject.program} against ${reference.program}: seed ${seed}, ${lockstep.sent} calls, 0 differences, ` +
      `${perSecond}/s, revision ${lockstep.history.revision}\n${tally.map(([what, n]) => `${n} ${what}`).join('\n')}`,
  );
  return lockstep;
}

function differentialSuite(
  title: string,
  subjectProgram: Program,
  count: number,
  transport: TransportClass = RawClient,
): void {
  describe.skipIf(!requirePeer('etcd', subjectProgram))(title, () => {
    const reference = useMembers('etcd', 1);
    const subject = useMembers(subjectProgram, 1);

    it(`the server under test returns the same responses as etcd to ${count} random requests`, {
      timeout: timeoutMs,
    }, async () => {
      console.info(`seed ${seed}, ${count} calls`);
      const lockstep = await runLockstep(reference(), subject(), count, transport);
      if (count >= 20_000) expect([...lockstep.tally.keys()]).toEqual(expect.arrayContaining(expectedAnswers));
    });
  });
}

differentialSuite('differential control: etcd against etcd', 'etcd', controlCalls);
differentialSuite(`differential: ${targetProgram} against etcd`, targetProgram, calls);
differentialSuite(`differential: the JSON gateway of ${targetProgram}`, targetProgram, gatewayCalls, GatewayCaller);
