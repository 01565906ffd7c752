/** Locks, semaphores and elections as the members keep them: named queues of attempts. */
import type { Admin } from '@quorate/client';
import {
  CoordinationDefinition,
  type GrantEntry,
  type GrantQueue,
  type GrantWait,
} from '@quorate/proto/quorate/v1/coordination.js';
import { shownDuration } from '../core/duration.js';
import { jsonBytes, shownBytes, textOf } from '../output/text.js';
import type { Cluster } from './cluster.js';
import { hexId } from './ids.js';
import { prefixRange, type WireRange } from './ranges.js';

/** What the client puts before a name, so that names of different kinds have nothing to do with each other. */
export const lockKinds = ['mutex', 'rwLock', 'semaphore', 'cron'] as const;
export type QueueKind = (typeof lockKinds)[number] | 'election' | 'other';

/** One that holds or waits. */
export interface Attempt {
  readonly attempt: string;
  /** 0: it waits. */
  readonly token: number;
  readonly lease: string;
  /** How long it has held, or waited, in steps of ten seconds. */
  readonly ageMs: number;
  readonly owner: string;
  /** What it says of itself. */
  readonly metadata: Buffer;
  readonly value: Buffer;
  readonly isShared: boolean;
  readonly weight: number;
  readonly priority: number;
  /** It is lost, and keeps others out for its lock-delay. */
  readonly isBar: boolean;
}

export interface Queue {
  readonly kind: QueueKind;
  /** The name that clients use. In a namespace other than the selected one, the full name `NAMESPACE` + `KIND/NAME`. */
  readonly name: string;
  /** As the members have it. */
  readonly fullName: Buffer;
  readonly granted: readonly Attempt[];
  readonly waiting: readonly Attempt[];
  readonly waitingCount: number;
}

export interface Grants {
  readonly queues: readonly Queue[];
  readonly waits: readonly GrantWait[];
  /** The address of the member that answered. */
  readonly member: string;
}

/** Lists the queues of the selected namespace, or of every namespace if none is selected. */
export function listQueues({ admin, namespace }: Cluster, serializable: boolean): Promise<Grants> {
  return readGrants(admin, prefixRange(Buffer.from(namespace)), serializable, namespace);
}

/** Reads the queues of a range of full names, or all queues. The returned names are relative to `namespace`. */
export async function readGrants(
  admin: Admin,
  range?: WireRange,
  serializable = false,
  namespace = '',
): Promise<Grants> {
  const queues: Queue[] = [];
  const waits: GrantWait[] = [];
  let name = range?.key ?? Buffer.from([0]);
  const rangeEnd = range?.rangeEnd ?? Buffer.from([0]);
  for (;;) {
    const request = { name, rangeEnd, serializable };
    const { response, endpoint: member } = await admin.rpc.read(CoordinationDefinition, 'describe', request);
    queues.push(...response.queues.map((queue) => queueFrom(queue, namespace)));
    waits.push(...response.waits);
    const last = response.queues.at(-1);
    if (!response.more || last === undefined) return { queues, waits, member };
    name = Buffer.concat([last.name, Buffer.from([0])]);
  }
}

/** The queues that a name can mean: one of each kind, and that which members call so. */
export async function findQueues(
  { admin, namespace }: Cluster,
  name: string,
  kinds: readonly QueueKind[],
  serializable = false,
): Promise<Grants> {
  const names = [...kinds.map((kind) => `${kind}/${name}`), ...(name.includes('/') ? [name] : [])];
  const rangeEnd = Buffer.alloc(0);
  const found = await Promise.all(
    names.map((full) => readGrants(admin, { key: Buffer.from(namespace + full), rangeEnd }, serializable, namespace)),
  );
  const queues = found
    .flatMap((grants) => grants.queues)
    .filter((queue) => queue.granted.length + queue.waitingCount > 0);
  return { queues, waits: found.flatMap(({ waits }) => waits), member: found[0]?.member ?? '' };
}

/** What is known of who it is, in a few words. */
export function whoIs({ metadata, owner, lease }: Attempt): string {
  const said = metadata.length > 0 ? shownBytes(metadata) : owner;
  return said === '' ? `lease ${lease}` : said;
}

/** The cluster's time moves in steps. */
const STEP_MS = 10_000;

export function ageText({ ageMs }: Attempt): string {
  return ageMs < STEP_MS ? `<${shownDuration(STEP_MS)}` : shownDuration(ageMs);
}

export function queueJson({ kind, name, fullName, granted, waiting, waitingCount }: Queue): object {
  return {
    kind,
    name,
    fullName: jsonBytes(fullName),
    granted: granted.map(attemptJson),
    waiting: waiting.map(attemptJson),
    waitingCount,
  };
}

export function attemptJson(attempt: Attempt): object {
  const { metadata, value, ...facts } = attempt;
  const since = new Date(Date.now() - attempt.ageMs).toISOString();
  return { ...facts, since, metadata: jsonBytes(metadata), value: jsonBytes(value) };
}

export interface FullName {
  readonly namespace: string;
  readonly kind: QueueKind;
  readonly name: string;
}

/** Splits `orders/mutex/stock` at the first of `kinds` that it contains. Members do not record where a namespace ends. */
export function splitFullName(text: string, kinds: readonly QueueKind[]): FullName | undefined {
  const match = new RegExp(`^(.*?)(${kinds.join('|')})/(.*)$`, 's').exec(text);
  if (match === null) return undefined;
  const [, namespace = '', kind, name = ''] = match;
  return { namespace, kind: kind as QueueKind, name };
}

function queueFrom({ name, granted, waiting, waitingCount }: GrantQueue, namespace: string): Queue {
  const relative = name.subarray(Buffer.byteLength(namespace));
  const text = textOf(relative) ?? relative.toString('latin1');
  const parts = splitFullName(text, [...lockKinds, 'election']);
  return {
    kind: parts?.kind ?? 'other',
    name: parts?.namespace === '' ? parts.name : text,
    fullName: name,
    granted: granted.map(attemptFrom),
    waiting: waiting.map(attemptFrom),
    waitingCount,
  };
}

function attemptFrom(entry: GrantEntry): Attempt {
  const { attempt, owner, metadata, value, weight, priority, isBar, mode } = entry;
  return {
    attempt,
    token: Number(entry.token),
    lease: hexId(entry.lease),
    ageMs: Number(entry.ageMs),
    owner,
    metadata,
    value,
    isShared: mode === 1,
    weight,
    priority,
    isBar,
  };
}
