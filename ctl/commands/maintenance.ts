/** The `health`, `alarms`, `compact` and `hashes` commands. */
import type { Alarm } from '../../client/index.ts';
import { KVDefinition } from '../../proto/gen/etcd/kv.ts';
import { onlyLearnersFailure, requiredAddresses } from '../inspect/members.ts';
import { wholeNumber } from '../core/options.ts';
import { toFailure } from '../core/failure.ts';
import { formatDuration } from '../core/duration.ts';
import { doneView, listView } from '../output/view.ts';
import type { Command } from './command.ts';

const HEALTH_KEY = Buffer.from('health');

/** Checks that each endpoint can serve a linearizable read, which requires a quorum. */
export const health: Command = async ({ opts, cluster }) => {
  const { admin } = await cluster();
  const addresses = opts.has('cluster') ? await requiredAddresses(await cluster()) : admin.endpoints;
  const rows = await Promise.all(
    addresses.map(async (member) => {
      const startedAt = performance.now();
      const error = await admin.rpc.read(KVDefinition, 'range', { key: HEALTH_KEY }, { endpoint: member }).then(
        () => undefined,
        // As in etcdctl, a permission error counts as healthy, because the member did respond.
        (reason: unknown) => (toFailure(reason).exit === 'denied' ? undefined : toFailure(reason).message),
      );
      return { member, healthy: error === undefined, tookMs: Math.round(performance.now() - startedAt), error };
    }),
  );
  return listView({
    rows,
    columns: [
      { title: 'MEMBER', of: ({ member }) => member },
      { title: 'HEALTHY', of: ({ healthy }) => (healthy ? 'yes' : 'no') },
      { title: 'TOOK', of: ({ tookMs }) => formatDuration(tookMs) },
      { title: 'ERROR', of: ({ error }) => error },
    ],
    raw: ({ member, healthy }) => `${member} ${healthy}`,
    exit: rows.every(({ healthy }) => healthy) ? 'done' : 'failed',
  });
};

const alarmName = ({ type }: Alarm): string | number => (type === 'noSpace' ? 'no space' : type);

export const alarms: Command = async ({ cluster }) => {
  const { admin } = await cluster();
  return listView({
    rows: await admin.alarms.list(),
    columns: [
      { title: 'MEMBER', of: ({ member }) => member },
      { title: 'ALARM', of: alarmName },
    ],
    raw: ({ member }) => member,
    json: (alarm) => ({ member: alarm.member, alarm: alarmName(alarm) }),
    none: 'no alarms',
  });
};

export const compact: Command = async ({ args, opts, cluster }) => {
  const revision = wholeNumber('REVISION', args[0] ?? '', 1);
  const { admin } = await cluster();
  await admin.rpc.write(KVDefinition, 'compact', { revision: BigInt(revision), physical: opts.has('physical') });
  return doneView(`compacted the history before revision ${revision}`, { compactedRevision: revision });
};

/** Compares the voters' history hashes at the highest revision that all of them have applied. Learners serve no hash. */
export const hashes: Command = async ({ output, cluster }) => {
  const { admin } = await cluster();
  const addresses = await requiredAddresses(await cluster());
  const states = await Promise.all(
    addresses.map(async (member) => ({ member, ...(await admin.maintenance.status({ endpoint: member })) })),
  );
  const voters = states.filter(({ isLearner }) => !isLearner);
  const learners = states.filter(({ isLearner }) => isLearner).map(({ member }) => member);
  if (voters.length === 0) throw onlyLearnersFailure(learners);
  if (learners.length > 0) output.note(`not compared, because a learner serves no hash: ${learners.join(', ')}`);
  const revision = Math.min(...voters.map(({ header }) => header.revision));
  const rows = await Promise.all(
    voters.map(async ({ member }) => {
      const { hash } = await admin.maintenance.hash(member, { revision });
      return { member, hash: hash.toString(16).padStart(8, '0') };
    }),
  );
  const isSame = new Set(rows.map(({ hash }) => hash)).size === 1;
  return listView({
    rows,
    columns: [
      { title: 'MEMBER', of: ({ member }) => member },
      { title: 'HASH', of: ({ hash }) => hash },
    ],
    raw: ({ member, hash }) => `${member} ${hash}`,
    document: (members) => ({ revision, isSame, members }),
    note: isSame ? `the members have the same history up to revision ${revision}` : 'the hashes of the members differ',
    exit: isSame ? 'done' : 'failed',
  });
};
