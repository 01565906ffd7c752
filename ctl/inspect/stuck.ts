/** Reads what a member has found out about stuck work, and the ages of revisions. */
import type { Admin } from '../../client/index.ts';
import { DiagnosisDefinition, type StuckRequest } from '../../proto/gen/quorate/v1/diagnosis.ts';
import { ignore, ignoreUnimplemented } from '../core/failure.ts';
import { formatBytes, pluralize } from '../output/text.ts';

/** A problem of a lock, election, schedule, queue, feed or set. `StuckWork` in diagnosis.proto describes the fields. */
export interface StuckWork {
  readonly code: string;
  readonly namespace: string;
  readonly name: string;
  readonly count: number;
  readonly invalid?: number | undefined;
  readonly ageMs: number;
  readonly client: string;
  readonly error: string;
  readonly subject: string;
  readonly token: number;
  readonly owner?: string | undefined;
  readonly remainingMs?: number | undefined;
  readonly items: readonly StuckItem[];
  readonly itemPrefix: string | undefined;
  /** The namespace and the name as bytes. For a lock or election, it is the name under which the members store it. */
  readonly fullName: Buffer;
}

/** One of the partitions, items or groups that a problem concerns. */
export interface StuckItem {
  /** The number of a partition, or the ID of an item or group. */
  readonly name: string;
  readonly failures: number;
  readonly client: string;
  readonly error: string;
}

export interface StuckReport {
  readonly work: readonly StuckWork[];
  /** Why stuck work may be missing from the report, or undefined if it is complete. */
  readonly gap: string | undefined;
}

type Options = { readonly endpoint?: string; readonly timeout?: number };

/** Returns the stuck work that the user may read, or only that of one `feed`, which is a full name. */
export function readStuckWork(admin: Admin, feed = '', options: Options = {}): Promise<StuckReport> {
  return read(admin, { feed: Buffer.from(feed) }, options);
}

/** Returns the elections of a namespace whose recent terms ended with an error. */
export async function readFailingElections(admin: Admin, namespace = ''): Promise<readonly StuckWork[]> {
  const report = await read(admin, { electionsOnly: true }, {}).catch(ignore('TOO_MANY_REQUESTS'));
  return (report?.work ?? []).filter(({ fullName }) => fullName.indexOf(namespace) === 0);
}

/** Returns the problems that a member remembers of the set with this full name, or of all sets of a `kind` if it is empty. */
export async function readRememberedProblems(
  admin: Admin,
  kind: 'items' | 'partitions',
  set = '',
): Promise<readonly StuckWork[]> {
  const report = await read(admin, { workSet: Buffer.from(set) }, {}).catch(ignore('TOO_MANY_REQUESTS'));
  return (report?.work ?? []).filter(({ code }) => code.startsWith(`${kind}-`));
}

/** Describes the failures of an election. */
export function failuresText({ count, client, error }: StuckWork): string {
  return `${pluralize(count, 'recent term')} ended with an error, most recently${client && ` on ${client}`}: ${error}`;
}

async function read(admin: Admin, request: Partial<StuckRequest>, options: Options): Promise<StuckReport> {
  const answer = await admin.rpc.read(DiagnosisDefinition, 'stuck', request, options).catch(ignoreUnimplemented);
  if (answer === undefined) return { work: [], gap: 'etcd has no such check' };
  const work = answer.response.work.map((one) => ({
    ...one,
    namespace: formatBytes(one.namespace),
    name: formatBytes(one.name),
    ageMs: Number(one.ageMs),
    subject: one.subject ?? '',
    token: Number(one.token ?? 0),
    items: one.items.map((item) => ({ ...item, name: formatBytes(item.name) })),
    itemPrefix: one.itemPrefix && formatBytes(one.itemPrefix),
    fullName: Buffer.concat([one.namespace, one.name]),
  }));
  const gap = 'a member checks 5,000 objects of each kind, and lists 50 problems of each kind';
  return { work, gap: answer.response.more ? gap : undefined };
}

/** Returns a lower bound of the age of up to 1,000 revisions, or no ages from etcd. */
export async function readRevisionAges(admin: Admin, revisions: readonly number[]): Promise<readonly number[]> {
  if (revisions.length === 0) return [];
  const request = { revisions: revisions.map(BigInt) };
  const answer = await admin.rpc.read(DiagnosisDefinition, 'revisionAges', request).catch(ignoreUnimplemented);
  return answer?.response.agesMs.map(Number) ?? [];
}
