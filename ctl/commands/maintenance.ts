/** What operators of etcd are used to: health, alarms, compaction. */
import { KVDefinition } from '@quorate/proto/etcd/kv.js';
import { AlarmRequest_AlarmAction, AlarmType, MaintenanceDefinition } from '@quorate/proto/etcd/maintenance.js';
import { hexId } from '../cluster/ids.js';
import { allAddresses } from '../cluster/members.js';
import { wholeNumber } from '../core/options.js';
import { failureOf } from '../core/failure.js';
import { shownDuration } from '../core/duration.js';
import { doneView, listView } from '../output/view.js';
import type { Command } from './command.js';

const HEALTH_KEY = Buffer.from('health');

/** Whether each member answers a linearizable read, which takes a majority. */
export const health: Command = async ({ given, output, cluster }) => {
  const { calls } = await cluster();
  const addresses = given.has('cluster') ? await allAddresses(calls) : calls.addresses;
  const { range } = KVDefinition.methods;
  const request = range.requestType.fromPartial({ key: HEALTH_KEY });
  const rows = await Promise.all(
    addresses.map(async (member) => {
      const startedAt = performance.now();
      const error = await calls.at(member, KVDefinition, range, request).then(
        () => undefined,
        // Who may not read this key was answered all the same.
        (reason: unknown) => (failureOf(reason).exit === 'denied' ? undefined : failureOf(reason).message),
      );
      return { member, healthy: error === undefined, tookMs: Math.round(performance.now() - startedAt), error };
    }),
  );
  await output.show(
    listView({
      rows,
      columns: [
        { title: 'MEMBER', of: ({ member }) => member },
        { title: 'HEALTHY', of: ({ healthy }) => (healthy ? 'yes' : 'no') },
        { title: 'TOOK', of: ({ tookMs }) => shownDuration(tookMs) },
        { title: 'ERROR', of: ({ error }) => error ?? '' },
      ],
      raw: ({ member, healthy }) => `${member} ${healthy}`,
      json: (row) => row,
      none: '',
    }),
  );
  return rows.every(({ healthy }) => healthy) ? 'done' : 'failed';
};

const alarmNames: Readonly<Record<number, string>> = {
  [AlarmType.NONE]: 'none',
  [AlarmType.NOSPACE]: 'no space',
  [AlarmType.CORRUPT]: 'corrupt',
};

export const alarms: Command = async ({ output, cluster }) => {
  const { calls } = await cluster();
  const { alarm } = MaintenanceDefinition.methods;
  const request = { action: AlarmRequest_AlarmAction.GET, memberID: 0n, alarm: AlarmType.NONE };
  const { response } = await calls.any(MaintenanceDefinition, alarm, request);
  await output.show(
    listView({
      rows: response.alarms,
      columns: [
        { title: 'MEMBER', of: ({ memberID }) => hexId(memberID) },
        { title: 'ALARM', of: (raised) => alarmNames[raised.alarm] ?? `${raised.alarm}` },
      ],
      raw: ({ memberID }) => hexId(memberID),
      json: (raised) => ({ member: hexId(raised.memberID), alarm: alarmNames[raised.alarm] ?? raised.alarm }),
      none: 'no alarms',
    }),
  );
  return 'done';
};

export const compact: Command = async ({ args, given, output, cluster }) => {
  const revision = wholeNumber('REVISION', args[0] ?? '', 1);
  const { calls } = await cluster();
  const { compact: method } = KVDefinition.methods;
  const request = { revision: BigInt(revision), physical: given.has('physical') };
  await calls.any(KVDefinition, method, request, { isWrite: true });
  await output.show(doneView(`history begins at revision ${revision} now`, { compactedRevision: revision }));
  return 'done';
};

interface Hash {
  readonly member: string;
  /** Hexadecimal. */
  readonly hash: string;
}

/** Whether all members have the same history, up to the revision that all of them have. */
export const hashes: Command = async ({ output, cluster }) => {
  const { calls } = await cluster();
  const addresses = await allAddresses(calls);
  const { status, hashKV } = MaintenanceDefinition.methods;
  const states = await Promise.all(addresses.map((member) => calls.at(member, MaintenanceDefinition, status, {})));
  const revision = states.map(({ header }) => header?.revision ?? 0n).reduce((a, b) => (a < b ? a : b));
  const rows = await Promise.all(
    addresses.map(async (member): Promise<Hash> => {
      const { hash } = await calls.at(member, MaintenanceDefinition, hashKV, { revision });
      return { member, hash: hash.toString(16).padStart(8, '0') };
    }),
  );
  const isSame = new Set(rows.map(({ hash }) => hash)).size === 1;
  await output.show(
    listView({
      rows,
      columns: [
        { title: 'MEMBER', of: ({ member }) => member },
        { title: 'HASH', of: ({ hash }) => hash },
      ],
      raw: ({ member, hash }) => `${member} ${hash}`,
      json: (row) => row,
      document: (members) => ({ revision: Number(revision), isSame, members }),
      none: '',
      note: isSame ? `the members have the same history up to revision ${revision}` : 'the members differ',
    }),
  );
  return isSame ? 'done' : 'failed';
};
