/**
 * Raises and clears alarms on Quorate and on etcd, and compares the rejected calls, their error texts and etcdctl's
 * output. One difference is intended: Quorate still grants leases during a NOSPACE alarm.
 */
import { Client, credentials } from '@grpc/grpc-js';
import { ElectionDefinition } from '@quorate/proto/etcd/election.js';
import {
  CompactionRequest,
  DeleteRangeRequest,
  KVDefinition,
  PutRequest,
  RangeRequest,
  type RequestOp,
  TxnRequest,
} from '@quorate/proto/etcd/kv.js';
import { LeaseDefinition } from '@quorate/proto/etcd/lease.js';
import { LockDefinition } from '@quorate/proto/etcd/lock.js';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  MaintenanceDefinition,
} from '@quorate/proto/etcd/maintenance.js';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Members, newerEtcdFolder, requirePeer, useMembers } from '../../harness/etcd.js';
import type { UnaryMethod } from '../../../server/rpc/call/unary-calls.js';
import { callOn } from '../../server/rpc/call-on.js';
import { comparableOutput, etcdctl } from './etcdctl.js';

const MEMBER = 7n;
/** Met after some 20 puts. etcd takes a little for itself. */
const QUOTA_BYTES = 2 * 1024 * 1024;
const LARGE = Buffer.alloc(100_000, 'v');
const PUTS_MAX = 200;
const key = Buffer.from('k');
const value = Buffer.from('v');
const { range, put, deleteRange, txn, compact } = KVDefinition.methods;
const { alarm, status } = MaintenanceDefinition.methods;

const putOp: RequestOp = { request: { $case: 'requestPut', value: PutRequest.fromPartial({ key, value }) } };
const deleteOp: RequestOp = {
  request: { $case: 'requestDeleteRange', value: DeleteRangeRequest.fromPartial({ key }) },
};
const txnOf = (success: readonly RequestOp[], failure: readonly RequestOp[] = []): TxnRequest =>
  TxnRequest.fromPartial({ success: [...success], failure: [...failure] });

type Ask = <Request, Response>(
  service: { readonly fullName: string },
  method: UnaryMethod<Request, Response>,
  request: Request,
) => Promise<string>;

/** Of one member: "ok", or its refusal in full. */
function asker(members: Members): { readonly client: Client; readonly ask: Ask } {
  const client = new Client(members.endpoints[0] ?? '', credentials.createInsecure());
  onTestFinished(() => client.close());
  const ask: Ask = (service, method, request) =>
    callOn(client, service, method, request).then(
      () => 'ok',
      ({ code, details }: { readonly code: number; readonly details: string }) => `${code} ${details}`,
    );
  return { client, ask };
}

/** `revision`: to be compacted. */
async function everything(ask: Ask, revision: bigint): Promise<Readonly<Record<string, string>>> {
  const lease = { ID: 100n + revision, TTL: 60n };
  const told: Record<string, string> = {};
  const note = async (name: string, answer: Promise<string>): Promise<void> => {
    told[name] = await answer;
  };
  await note('range', ask(KVDefinition, range, RangeRequest.fromPartial({ key })));
  await note('put', ask(KVDefinition, put, PutRequest.fromPartial({ key, value })));
  await note('put without a key', ask(KVDefinition, put, PutRequest.fromPartial({ value })));
  await note(
    'put that keeps a value',
    ask(KVDefinition, put, PutRequest.fromPartial({ key: value, ignoreValue: true })),
  );
  await note('txn with a put', ask(KVDefinition, txn, txnOf([putOp])));
  await note('txn with a put elsewhere', ask(KVDefinition, txn, txnOf([], [putOp])));
  await note('txn with a delete', ask(KVDefinition, txn, txnOf([deleteOp])));
  await note('delete', ask(KVDefinition, deleteRange, DeleteRangeRequest.fromPartial({ key })));
  await note('compact', ask(KVDefinition, compact, CompactionRequest.fromPartial({ revision })));
  await note('grant', ask(LeaseDefinition, LeaseDefinition.methods.leaseGrant, lease));
  await note('lock', ask(LockDefinition, LockDefinition.methods.lock, { name: key, lease: 1n }));
  const candidate = { name: value, lease: 1n, value };
  await note('campaign', ask(ElectionDefinition, ElectionDefinition.methods.campaign, candidate));
  await note('revoke', ask(LeaseDefinition, LeaseDefinition.methods.leaseRevoke, { ID: 2n }));
  return told;
}

describe.skipIf(!requirePeer('etcd', 'etcdctl', 'etcd 3.5', 'quorate'))('Maintenance.Alarm', () => {
  const reference = useMembers('etcd', 1);
  const subject = useMembers('quorate', 1);

  it.each([
    [AlarmType.NOSPACE, { grant: 'ok' }],
    [AlarmType.CORRUPT, {}],
  ])(
    'type %i blocks the same calls as in etcd, except LeaseGrant under NOSPACE',
    { timeout: 60_000 },
    async (type, wanted) => {
      const run = async (members: Members): Promise<unknown> => {
        const { client, ask } = asker(members);
        for (const ID of [1n, 2n]) await ask(LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID, TTL: 600n });
        await ask(KVDefinition, put, PutRequest.fromPartial({ key, value }));
        const { header } = await callOn(client, KVDefinition, put, PutRequest.fromPartial({ key, value }));
        const change = async (action: AlarmAction): Promise<unknown> => {
          const request = { action, memberID: MEMBER, alarm: type };
          return (await callOn(client, MaintenanceDefinition, alarm, request)).alarms;
        };
        const raised = [await change(AlarmAction.ACTIVATE), await change(AlarmAction.ACTIVATE)];
        const listed = await change(AlarmAction.GET);
        const { errors } = await callOn(client, MaintenanceDefinition, status, {});
        const refused = await everything(ask, header?.revision ?? 0n);
        const cleared = [await change(AlarmAction.DEACTIVATE), await change(AlarmAction.DEACTIVATE)];
        const after = await ask(KVDefinition, put, PutRequest.fromPartial({ key, value }));
        return { raised, listed, errors, refused, cleared, after };
      };
      const [expected, actual] = await Promise.all([run(reference()), run(subject())]);
      const { refused } = expected as { readonly refused: object };
      expect(actual).toEqual({ ...(expected as object), refused: { ...refused, ...wanted } });
    },
  );

  it.each([undefined, newerEtcdFolder])(
    'etcdctl %s lists and disarms an alarm with the same output as against etcd',
    { timeout: 60_000 },
    async (folder) => {
      const run = async (members: Members): Promise<unknown> => {
        const { client } = asker(members);
        const request = { action: AlarmAction.ACTIVATE, memberID: MEMBER, alarm: AlarmType.NOSPACE };
        await callOn(client, MaintenanceDefinition, alarm, request);
        const outputs = [];
        for (const args of [
          ['alarm', 'list'],
          ['endpoint', 'health'],
          ['alarm', 'disarm'],
          ['alarm', 'list'],
          ['put', 'k', 'v'],
        ])
          outputs.push(comparableOutput(await etcdctl(members.endpoints, args, '', folder), members));
        return outputs;
      };
      const [expected, actual] = await Promise.all([run(reference()), run(subject())]);
      expect(actual).toEqual(expected);
    },
  );
});

describe.skipIf(!requirePeer('etcd', 'etcdctl', 'quorate'))('the storage quota', () => {
  const quota = [`--quota-backend-bytes=${QUOTA_BYTES}`];
  const reference = useMembers('etcd', 1, quota);
  const subject = useMembers('quorate', 1, quota);

  it('rejects puts when exceeded and accepts them after space is freed, as in etcd', { timeout: 120_000 }, async () => {
    const run = async (members: Members): Promise<readonly string[]> => {
      const { client, ask } = asker(members);
      const putLarge = (): Promise<string> => ask(KVDefinition, put, PutRequest.fromPartial({ key, value: LARGE }));
      const ctl = async (...args: string[]): Promise<unknown> =>
        comparableOutput(await etcdctl(members.endpoints, args), members);
      let refusal = await putLarge();
      for (let puts = 1; refusal === 'ok' && puts < PUTS_MAX; puts += 1) refusal = await putLarge();
      const told = [
        refusal,
        await ctl('alarm', 'list'),
        await ctl('endpoint', 'health'),
        await ctl('put', 'small', 'v'),
      ];
      told.push(await ctl('get', 'small'), await ctl('del', 'k'));
      const { header } = await callOn(client, KVDefinition, range, RangeRequest.fromPartial({ key }));
      told.push(await ctl('compact', `${header?.revision}`), await ctl('defrag'));
      // Ours may have cleared it by itself.
      await ctl('alarm', 'disarm');
      told.push(await ctl('alarm', 'list'), await ctl('endpoint', 'health'), await putLarge());
      // Ids and revisions are their own.
      return told.map((one) => JSON.stringify(one).replaceAll(/\d{2,}/g, 'N'));
    };
    const [expected, actual] = await Promise.all([run(reference()), run(subject())]);
    expect(actual).toEqual(expected);
    expect(expected[0]).toBe('"8 etcdserver: mvcc: database space exceeded"');
    expect(expected.at(-1)).toBe('"ok"');
  });
});
