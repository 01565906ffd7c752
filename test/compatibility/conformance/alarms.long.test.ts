/**
 * Raises and clears alarms on Quorate and on etcd, and compares the rejected calls, their error texts and etcdctl's
 * output. One difference is intended: Quorate still grants leases during a NOSPACE alarm.
 */
import { Client, credentials } from '@grpc/grpc-js';
import { ElectionDefinition } from '../../../proto/gen/etcd/election.ts';
import {
  CompactionRequest,
  DeleteRangeRequest,
  KVDefinition,
  PutRequest,
  RangeRequest,
  type RequestOp,
  TxnRequest,
} from '../../../proto/gen/etcd/kv.ts';
import { LeaseDefinition } from '../../../proto/gen/etcd/lease.ts';
import { LockDefinition } from '../../../proto/gen/etcd/lock.ts';
import {
  AlarmRequest_AlarmAction as AlarmAction,
  AlarmType,
  MaintenanceDefinition,
} from '../../../proto/gen/etcd/maintenance.ts';
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Members, newerEtcdFolder, requirePeer, useMembers } from '../../harness/etcd.ts';
import type { UnaryMethod } from '../../../server/rpc/call/unary-calls.ts';
import { callOn } from '../../server/rpc/call-on.ts';
import { comparableOutput, etcdctl } from './etcdctl.ts';

const MEMBER = 7n;
/** Reached after about 20 puts, including etcd's own overhead. */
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

type Send = <Request, Response>(
  service: { readonly fullName: string },
  method: UnaryMethod<Request, Response>,
  request: Request,
) => Promise<string>;

/** Connects to one member. `send` returns "ok" or the full error. */
function connectTo(members: Members): { readonly client: Client; readonly send: Send } {
  const client = new Client(members.endpoints[0] ?? '', credentials.createInsecure());
  onTestFinished(() => client.close());
  const send: Send = (service, method, request) =>
    callOn(client, service, method, request).then(
      () => 'ok',
      ({ code, details }: { readonly code: number; readonly details: string }) => `${code} ${details}`,
    );
  return { client, send };
}

/** `revision` is the target of the Compact call. */
async function everything(send: Send, revision: bigint): Promise<Readonly<Record<string, string>>> {
  const lease = { ID: 100n + revision, TTL: 60n };
  const results: Record<string, string> = {};
  const note = async (name: string, answer: Promise<string>): Promise<void> => {
    results[name] = await answer;
  };
  await note('range', send(KVDefinition, range, RangeRequest.fromPartial({ key })));
  await note('put', send(KVDefinition, put, PutRequest.fromPartial({ key, value })));
  await note('put without a key', send(KVDefinition, put, PutRequest.fromPartial({ value })));
  await note(
    'put that keeps a value',
    send(KVDefinition, put, PutRequest.fromPartial({ key: value, ignoreValue: true })),
  );
  await note('txn with a put', send(KVDefinition, txn, txnOf([putOp])));
  await note('txn with a put elsewhere', send(KVDefinition, txn, txnOf([], [putOp])));
  await note('txn with a delete', send(KVDefinition, txn, txnOf([deleteOp])));
  await note('delete', send(KVDefinition, deleteRange, DeleteRangeRequest.fromPartial({ key })));
  await note('compact', send(KVDefinition, compact, CompactionRequest.fromPartial({ revision })));
  await note('grant', send(LeaseDefinition, LeaseDefinition.methods.leaseGrant, lease));
  await note('lock', send(LockDefinition, LockDefinition.methods.lock, { name: key, lease: 1n }));
  const candidate = { name: value, lease: 1n, value };
  await note('campaign', send(ElectionDefinition, ElectionDefinition.methods.campaign, candidate));
  await note('revoke', send(LeaseDefinition, LeaseDefinition.methods.leaseRevoke, { ID: 2n }));
  return results;
}

describe.skipIf(!requirePeer('etcd', 'etcdctl', 'etcd 3.5', 'quorate'))('Maintenance.Alarm', () => {
  const reference = useMembers('etcd', 1);
  const subject = useMembers('quorate', 1);

  it.each([
    [AlarmType.NOSPACE, { grant: 'ok' }],
    [AlarmType.CORRUPT, {}],
  ])(
    'an alarm of type %i blocks the same RPCs as in etcd, except that NOSPACE allows LeaseGrant',
    { timeout: 60_000 },
    async (type, wanted) => {
      const run = async (members: Members): Promise<unknown> => {
        const { client, send } = connectTo(members);
        for (const ID of [1n, 2n]) await send(LeaseDefinition, LeaseDefinition.methods.leaseGrant, { ID, TTL: 600n });
        await send(KVDefinition, put, PutRequest.fromPartial({ key, value }));
        const { header } = await callOn(client, KVDefinition, put, PutRequest.fromPartial({ key, value }));
        const change = async (action: AlarmAction): Promise<unknown> => {
          const request = { action, memberID: MEMBER, alarm: type };
          return (await callOn(client, MaintenanceDefinition, alarm, request)).alarms;
        };
        const raised = [await change(AlarmAction.ACTIVATE), await change(AlarmAction.ACTIVATE)];
        const listed = await change(AlarmAction.GET);
        const { errors } = await callOn(client, MaintenanceDefinition, status, {});
        const refused = await everything(send, header?.revision ?? 0n);
        const cleared = [await change(AlarmAction.DEACTIVATE), await change(AlarmAction.DEACTIVATE)];
        const after = await send(KVDefinition, put, PutRequest.fromPartial({ key, value }));
        return { raised, listed, errors, refused, cleared, after };
      };
      const [expected, actual] = await Promise.all([run(reference()), run(subject())]);
      const { refused } = expected as { readonly refused: object };
      expect(actual).toEqual({ ...(expected as object), refused: { ...refused, ...wanted } });
    },
  );

  it.each([
    ['3.4', undefined],
    ['3.5', newerEtcdFolder],
  ])(
    'etcdctl %s lists and disarms an alarm with the same output as against etcd',
    { timeout: 60_000 },
    async (_release, folder) => {
      const run = async (members: Members): Promise<unknown> => {
        const { client } = connectTo(members);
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
      const { client, send } = connectTo(members);
      const putLarge = (): Promise<string> => send(KVDefinition, put, PutRequest.fromPartial({ key, value: LARGE }));
      const ctl = async (...args: string[]): Promise<unknown> =>
        comparableOutput(await etcdctl(members.endpoints, args), members);
      let refusal = await putLarge();
      for (let puts = 1; refusal === 'ok' && puts < PUTS_MAX; puts += 1) refusal = await putLarge();
      const results = [
        refusal,
        await ctl('alarm', 'list'),
        await ctl('endpoint', 'health'),
        await ctl('put', 'small', 'v'),
      ];
      results.push(await ctl('get', 'small'), await ctl('del', 'k'));
      const { header } = await callOn(client, KVDefinition, range, RangeRequest.fromPartial({ key }));
      results.push(await ctl('compact', `${header?.revision}`), await ctl('defrag'));
      // Quorate may have cleared the alarm automatically.
      await ctl('alarm', 'disarm');
      results.push(await ctl('alarm', 'list'), await ctl('endpoint', 'health'), await putLarge());
      // IDs and revisions differ between the clusters.
      return results.map((one) => JSON.stringify(one).replaceAll(/\d{2,}/g, 'N'));
    };
    const [expected, actual] = await Promise.all([run(reference()), run(subject())]);
    expect(actual).toEqual(expected);
    expect(expected[0]).toBe('"8 etcdserver: mvcc: database space exceeded"');
    expect(expected.at(-1)).toBe('"ok"');
  });
});
