/** The `leases` commands. */
import { type Admin, type Client, leaseId, type Stream } from '../../client/index.ts';
import { LeaseDefinition, LeaseKeepAliveRequest, type LeaseKeepAliveResponse } from '../../proto/gen/etcd/lease.ts';
import { formatId } from '../../common/format.ts';
import { delay } from './delay.ts';
import { UNNAMED_NOTE } from '../inspect/doctor/leaks.ts';
import { describeClient, listQueues } from '../inspect/grants.ts';
import { parseLeaseId, readLeaseOwner, readRenewals, renewalText } from '../inspect/leases.ts';
import { allAddresses } from '../inspect/members.ts';
import { formatDuration } from '../core/duration.ts';
import { Failure, toFailure, ignoreUnimplemented, usageError } from '../core/failure.ts';
import { wholeNumber } from '../core/options.ts';
import { CALLS_MAX, pipeline } from '../core/pipeline.ts';
import { pairs } from '../output/grid.ts';
import { oneLine } from '../../common/control-characters.ts';
import { jsonBytes, formatBytes, pluralize } from '../output/text.ts';
import { doneView, listView } from '../output/view.ts';
import type { Call, Command } from './command.ts';
import { DiagnosisDefinition, type OwnedLeasesResponse } from '../../proto/gen/quorate/v1/diagnosis.ts';

interface LeaseInfo {
  readonly id: string;
  readonly remainingSeconds: number;
  readonly grantedSeconds: number;
  readonly keys: readonly Buffer[];
}

const ttlText = (seconds: number): string => formatDuration(seconds * 1_000);

export const ls: Command = async ({ cluster, output, signal }) => {
  const { admin } = await cluster();
  const { response } = await admin.rpc.read(LeaseDefinition, 'leaseLeases', {});
  const { length } = response.leases;
  const client = await (await cluster()).bulkClient(length);
  let count = 0;
  const leases = await pipeline(response.leases, CALLS_MAX, async ({ ID }) => {
    signal.throwIfAborted();
    const lease = await readLease(admin, ID, client);
    output.progress(`read ${(count += 1)} of ${length} leases`);
    return lease;
  });
  // A lease that has expired since it was listed has a negative TTL.
  const rows = leases.filter(({ remainingSeconds }) => remainingSeconds >= 0);
  return listView({
    // The response is ordered by expiry only on the leader.
    rows: rows.toSorted((a, b) => a.remainingSeconds - b.remainingSeconds || (a.id < b.id ? -1 : 1)),
    columns: [
      { title: 'LEASE', of: ({ id }) => id },
      { title: 'LEFT', of: ({ remainingSeconds }) => ttlText(remainingSeconds) },
      { title: 'OF', of: ({ grantedSeconds }) => ttlText(grantedSeconds) },
      { title: 'KEYS', of: ({ keys }) => keys.length },
    ],
    raw: ({ id }) => id,
    json: leaseJson,
    none: 'no leases',
  });
};

export const show: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const id = parseLeaseId('LEASE', args[0] ?? '');
  const lease = await readLease(admin, id);
  if (lease.remainingSeconds < 0) throw noLease(lease.id);
  const addresses = await allAddresses(await cluster());
  const [owner, renewals, grants] = await Promise.all([
    readLeaseOwner(admin, id),
    readRenewals(admin, [lease.id], addresses),
    listQueues({ admin, namespace: '' }, false).catch(ignoreUnimplemented),
  ]);
  const client = owner?.client || undefined;
  const user = owner?.user || undefined;
  const renewal = renewals.get(lease.id);
  const held = (grants?.queues ?? []).filter(({ granted }) => granted.some((one) => one.lease === lease.id));
  const attempt = held.flatMap(({ granted }) => granted).find((one) => one.lease === lease.id);
  return {
    json: { ...leaseJson(lease), client, user, renewal, grants: held.map(({ kind, name }) => ({ kind, name })) },
    text: () =>
      [
        pairs([
          ['lease', lease.id],
          ['left', `${ttlText(lease.remainingSeconds)} of ${ttlText(lease.grantedSeconds)}`],
          ['client', client],
          ['user', user],
          ['renewed', renewalText(renewal)],
          ['who', attempt && describeClient(attempt)],
        ]),
        ...held.map(({ kind, name }) => oneLine(`holds ${kind} ${name}`)),
        ...lease.keys.map((key) => oneLine(`key ${formatBytes(key)}`)),
      ].join('\n'),
    raw: () => `${lease.remainingSeconds}\n`,
  };
};

export const revoke: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const id = parseLeaseId('LEASE', args[0] ?? '');
  await admin.rpc.write(LeaseDefinition, 'leaseRevoke', { ID: id });
  const lease = formatId(id);
  return doneView(`revoked lease ${lease}, deleting its keys and releasing its locks`, { lease });
};

export const revokeAll: Command = async ({ args: [owner = ''], opts, output, cluster, signal }) => {
  if (!/^(user:.|client:.|unnamed$)/.test(owner))
    throw usageError(`OWNER must be user:NAME, client:NAME or unnamed, not ${JSON.stringify(owner)}`);
  const { admin } = await cluster();
  const read = async (idsOnly: boolean): Promise<OwnedLeasesResponse> =>
    (await admin.rpc.read(DiagnosisDefinition, 'ownedLeases', { owner, idsOnly })).response;
  const { ids, leases, keys, locks, someKeys, someLocks } = await read(false);
  const hint = owner.startsWith('client:') ? '; the leases of a client that logs in belong to user:NAME' : '';
  if (leases === 0) throw new Failure('notFound', `${owner} has no leases${hint}`);
  const examples = (names: readonly Buffer[]): string =>
    names.length === 0 ? '' : ` (such as ${names.map((name) => formatBytes(name)).join(', ')})`;
  const effect =
    `revoking ${pluralize(leases, 'lease')} of ${owner} deletes ${pluralize(keys, 'key')}${examples(someKeys)} ` +
    `and ends ${pluralize(locks, 'held or awaited lock')}${examples(someLocks)}`;
  if (owner === 'unnamed') output.note(UNNAMED_NOTE);
  const facts = { owner, leases, keys, locks };
  if (!opts.has('yes')) return doneView(`${oneLine(effect)}; to do so, add --yes`, { ...facts, revoked: 0 });
  output.note(effect);
  // Members take a revocation in a session for a routine release, and would not report the locks as lost.
  const client = locks === 0 ? await (await cluster()).bulkClient(leases) : undefined;
  let revoked = 0;
  const revokeOne = async (ID: bigint): Promise<void> => {
    try {
      if (client) await client.lease.revoke(leaseId(formatId(ID)), { signal });
      else await admin.rpc.write(LeaseDefinition, 'leaseRevoke', { ID }, { signal });
      output.progress(`revoked ${(revoked += 1)} of ${leases} leases`);
    } catch (error) {
      if (toFailure(error).exit !== 'notFound') throw error;
    }
  };
  // Stop at the number that was shown, because the owner may still be granting leases.
  try {
    for (let page = ids; page.length > 0; page = (await read(true)).ids.slice(0, leases - revoked))
      await pipeline(page, CALLS_MAX, revokeOne);
  } catch (error) {
    output.note(`at least ${revoked} of them were revoked; run the command again for the rest`);
    throw error;
  }
  return doneView(`revoked ${pluralize(revoked, 'lease')} of ${owner}`, { ...facts, revoked });
};

export const grant: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const seconds = wholeNumber('SECONDS', args[0] ?? '', 1);
  const request = { TTL: BigInt(seconds), ID: 0n };
  const { response } = await admin.rpc.write(LeaseDefinition, 'leaseGrant', request);
  const lease = formatId(response.ID);
  const ttl = Number(response.TTL);
  const text = `lease ${lease}, expires in ${ttlText(ttl)} unless it is renewed`;
  return doneView(text, { lease, ttl }, lease);
};

/** Renews a lease until it is lost or the command is interrupted, or once with `--once`. Retries during an outage. */
export const keepAlive: Command = async (call) => {
  const { args, opts, output, cluster, signal } = call;
  const { admin, target } = await cluster();
  const id = parseLeaseId('LEASE', args[0] ?? '');
  const lease = formatId(id);
  const giveUpAt = opts.has('once') ? performance.now() + target.timeoutMs : Infinity;
  for (;;) {
    const ttl = await renewed(call, admin, id, giveUpAt);
    await output.event(doneView(`lease ${lease} renewed for ${ttl}s`, { lease, ttl }, `${ttl}`));
    if (opts.has('once')) return 'done';
    await delay((ttl * 1_000) / 3, signal);
  }
};

const RETRY_MS = 500;

async function renewed({ output, signal }: Call, admin: Admin, ID: bigint, giveUpAt: number): Promise<number> {
  for (let failures = 0; ; failures += 1) {
    const endpoint = admin.endpoints[failures % admin.endpoints.length] ?? '';
    let answer: LeaseKeepAliveResponse | undefined;
    try {
      const start = (stream: Stream): void => stream.send(LeaseKeepAliveRequest.encode({ ID }).finish());
      for await (const message of admin.rpc.stream(LeaseDefinition, 'leaseKeepAlive', start, { endpoint })) {
        answer = message;
        break;
      }
    } catch (error) {
      signal.throwIfAborted();
      const failure = toFailure(error);
      if (failure.exit !== 'unavailable' || performance.now() >= giveUpAt) throw error;
      if (failures === 0) output.note(failure.message);
    }
    if (answer !== undefined && answer.TTL > 0n) return Number(answer.TTL);
    if (answer !== undefined) throw noLease(formatId(ID));
    await delay(RETRY_MS, signal);
  }
}

function noLease(id: string): Failure {
  return new Failure('notFound', `there is no lease ${id}: it has expired or was revoked`);
}

async function readLease(admin: Admin, ID: bigint, client?: Client): Promise<LeaseInfo> {
  if (client) {
    const id = leaseId(formatId(ID));
    const { remainingMs = -1_000, grantedMs, keys } = await client.lease.timeToLive(id, { keys: true });
    return {
      id,
      remainingSeconds: remainingMs / 1_000,
      grantedSeconds: grantedMs / 1_000,
      keys: keys.map((key) => Buffer.from(key)),
    };
  }
  const { response } = await admin.rpc.read(LeaseDefinition, 'leaseTimeToLive', { ID, keys: true });
  const { TTL, grantedTTL, keys } = response;
  return { id: formatId(response.ID), remainingSeconds: Number(TTL), grantedSeconds: Number(grantedTTL), keys };
}

function leaseJson({ id, remainingSeconds, grantedSeconds, keys }: LeaseInfo): object {
  return { lease: id, remainingSeconds, grantedSeconds, keys: keys.map(jsonBytes) };
}
