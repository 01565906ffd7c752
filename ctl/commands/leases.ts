/** The `leases` commands. */
import { setTimeout as delay } from 'node:timers/promises';
import type { Admin, Stream } from '@quorate/client';
import { LeaseDefinition, LeaseKeepAliveRequest, type LeaseKeepAliveResponse } from '@quorate/proto/etcd/lease.js';
import { type Queue, readGrants, describeClient } from '../cluster/grants.js';
import { hexId, idFrom, signedId } from '../cluster/ids.js';
import { allAddresses } from '../cluster/members.js';
import { readRenewals } from '../cluster/renewals.js';
import { formatDuration } from '../core/duration.js';
import { Failure, failureOf, ignoreUnimplemented } from '../core/failure.js';
import { wholeNumber } from '../core/options.js';
import { pairs } from '../output/grid.js';
import { jsonBytes, oneLine, formatBytes } from '../output/text.js';
import { doneView, listView } from '../output/view.js';
import type { Call, Command } from './command.js';

interface LeaseInfo {
  readonly id: string;
  readonly remainingSeconds: number;
  readonly grantedSeconds: number;
  readonly keys: readonly Buffer[];
}

/** Maximum number of concurrent LeaseTimeToLive calls. */
const CONCURRENCY = 32;

export const ls: Command = async ({ cluster }) => {
  const { admin } = await cluster();
  const { response } = await admin.rpc.read(LeaseDefinition, 'leaseLeases', {});
  const ids = response.leases.map(({ ID }) => ID);
  const rows: LeaseInfo[] = [];
  for (let from = 0; from < ids.length; from += CONCURRENCY) {
    const facts = await Promise.all(ids.slice(from, from + CONCURRENCY).map((id) => readLease(admin, id)));
    // A lease that has expired since it was listed has a negative TTL.
    rows.push(...facts.filter(({ remainingSeconds }) => remainingSeconds >= 0));
  }
  return listView({
    rows,
    columns: [
      { title: 'LEASE', of: ({ id }) => id },
      { title: 'LEFT', of: ({ remainingSeconds }) => formatDuration(remainingSeconds * 1_000) },
      { title: 'OF', of: ({ grantedSeconds }) => formatDuration(grantedSeconds * 1_000) },
      { title: 'KEYS', of: ({ keys }) => `${keys.length}` },
    ],
    raw: ({ id }) => id,
    json: leaseJson,
    none: 'no leases',
  });
};

export const show: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const lease = await readLease(admin, signedId(idFrom('LEASE', args[0] ?? '')));
  if (lease.remainingSeconds < 0)
    throw new Failure('notFound', `there is no lease ${lease.id}: it has expired or was revoked`);
  const [renewals, grants] = await Promise.all([
    allAddresses(admin).then((addresses) => readRenewals(admin, [lease.id], addresses)),
    readGrants(admin).catch(ignoreUnimplemented),
  ]);
  const renewal = renewals.get(lease.id);
  const held = (grants?.queues ?? []).filter((queue) => isHeldUnder(queue, lease.id));
  const names = held.map(({ kind, name }) => `${kind} ${name}`);
  const attempt = held.flatMap(({ granted }) => granted).find((one) => one.lease === lease.id);
  return {
    json: { ...leaseJson(lease), renewal, grants: held.map(({ kind, name }) => ({ kind, name })) },
    text: () =>
      [
        pairs([
          ['lease', lease.id],
          [
            'left',
            `${formatDuration(lease.remainingSeconds * 1_000)} of ${formatDuration(lease.grantedSeconds * 1_000)}`,
          ],
          ['renewed', renewal && `${formatDuration(renewal.ageMs)} ago, by ${renewal.caller}`],
          ['who', attempt && describeClient(attempt)],
        ]),
        ...names.map((name) => oneLine(`holds ${name}`)),
        ...lease.keys.map((key) => oneLine(`key ${formatBytes(key)}`)),
      ].join('\n'),
    raw: () => `${lease.remainingSeconds}\n`,
  };
};

const isHeldUnder = ({ granted }: Queue, id: string): boolean => granted.some(({ lease }) => lease === id);

export const revoke: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const id = signedId(idFrom('LEASE', args[0] ?? ''));
  await admin.rpc.write(LeaseDefinition, 'leaseRevoke', { ID: id });
  return doneView(`revoked lease ${hexId(id)}, deleting its keys and releasing its locks`, { lease: hexId(id) });
};

export const grant: Command = async ({ args, cluster }) => {
  const { admin } = await cluster();
  const seconds = wholeNumber('SECONDS', args[0] ?? '', 1);
  const request = { TTL: BigInt(seconds), ID: 0n };
  const { response } = await admin.rpc.write(LeaseDefinition, 'leaseGrant', request);
  const [lease, ttl] = [hexId(response.ID), Number(response.TTL)];
  const text = `lease ${lease}, expires in ${formatDuration(ttl * 1_000)} unless it is renewed`;
  return doneView(text, { lease, ttl }, lease);
};

/** Renews a lease until it is lost or the command is interrupted, or once with `--once`. Retries during an outage. */
export const keepAlive: Command = async (call) => {
  const { args, opts, output, cluster, signal } = call;
  const { admin, target } = await cluster();
  const id = signedId(idFrom('LEASE', args[0] ?? ''));
  const giveUpAt = opts.has('once') ? performance.now() + target.timeoutMs : Infinity;
  for (;;) {
    const ttl = await renewed(call, admin, id, giveUpAt);
    await output.event(doneView(`lease ${hexId(id)} renewed for ${ttl}s`, { lease: hexId(id), ttl }, `${ttl}`));
    if (opts.has('once')) return 'done';
    await delay((ttl * 1_000) / 3, undefined, { signal });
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
      const failure = failureOf(error);
      if (failure.exit !== 'unavailable' || performance.now() >= giveUpAt) throw error;
      if (failures === 0) output.note(failure.message);
    }
    if (answer !== undefined && answer.TTL > 0n) return Number(answer.TTL);
    if (answer !== undefined)
      throw new Failure('notFound', `there is no lease ${hexId(ID)}: it has expired or was revoked`);
    await delay(RETRY_MS, undefined, { signal });
  }
}

async function readLease(admin: Admin, ID: bigint): Promise<LeaseInfo> {
  const { response } = await admin.rpc.read(LeaseDefinition, 'leaseTimeToLive', { ID, keys: true });
  const { TTL, grantedTTL, keys } = response;
  return { id: hexId(response.ID), remainingSeconds: Number(TTL), grantedSeconds: Number(grantedTTL), keys };
}

function leaseJson({ id, remainingSeconds, grantedSeconds, keys }: LeaseInfo): object {
  return { lease: id, remainingSeconds, grantedSeconds, keys: keys.map(jsonBytes) };
}
