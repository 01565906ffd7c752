/** The gRPC service quorate.v1.Keyspace. Converts requests, calls the member, and converts the results. */
import {
  type ChildrenRequest,
  ChildrenResponse,
  type FindJobRequest,
  FindJobResponse,
  type HistoryRequest,
  HistoryResponse,
  KeyspaceDefinition,
  type PrefixUsage,
  type RecipesRequest,
  RecipesResponse,
  type UsageRequest,
  UsageResponse,
} from '../../../proto/gen/quorate/v1/keyspace.ts';
import { byteStringFrom, bytesFrom } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import type { KeyspaceMember } from '../../member/keyspace-member.ts';
import { type Consistency, LINEARIZABLE, SERIALIZABLE } from '../../member/member.ts';
import type { Usage } from '../../state/mvcc/usage-scan.ts';
import type { CallContext, UnaryCalls } from '../call/unary-calls.ts';
import { encodeMessage } from '../framing/codec.ts';
import { eventToWire } from '../watch/watch-response.ts';
import { headerToWire, keyValueToWire } from '../kv/kv-response.ts';
import { estimateKvBytes } from '../kv/large-response.ts';

/** The most children, groups or events of a response. */
const ROWS_MAX = 1_000;
/** The encoded size of a child, group or object, without its path. */
const ROW_BYTES = 32;
/** The heap of a child or group while the member collects them. A scan holds twice as many groups as it returns. */
const ROW_HEAP_BYTES = 128;

interface Read {
  readonly serializable: boolean;
}

export function serveKeyspace(calls: UnaryCalls, member: KeyspaceMember): void {
  const { children, usage, history, recipes, findJob } = KeyspaceDefinition.methods;
  const traits = { isForLearners: ({ serializable }: Read) => serializable };
  calls.serve(KeyspaceDefinition, children, (request, context) => serveChildren(member, request, context), {
    ...traits,
    workBytes: ROWS_MAX * ROW_HEAP_BYTES,
  });
  calls.serve(KeyspaceDefinition, usage, (request, context) => serveUsage(member, request, context), {
    ...traits,
    workBytes: 2 * ROWS_MAX * ROW_HEAP_BYTES,
  });
  calls.serve(KeyspaceDefinition, history, (request, context) => serveHistory(member, request, context), traits);
  calls.serve(KeyspaceDefinition, recipes, (request, context) => serveRecipes(member, request, context), traits);
  calls.serve(KeyspaceDefinition, findJob, (request, context) => serveFindJob(member, request, context), traits);
}

async function serveChildren(member: KeyspaceMember, request: ChildrenRequest, context: CallContext): Promise<Buffer> {
  const query = {
    prefix: byteStringFrom(request.prefix),
    dirBytes: Math.min(request.directoryBytes, request.prefix.length),
    fromKey: byteStringFrom(request.fromKey),
    limit: rowsOf(request.limit),
    skipDenied: request.skipDenied,
  };
  const reply = await member.children(query, consistencyOf(request), context.options);
  context.reserve(reply.children.reduce((bytes, { path }) => bytes + ROW_BYTES + path.length, 0));
  return encodeMessage(ChildrenResponse, {
    header: headerToWire(reply.header),
    children: reply.children.map(({ path, keys }) => ({ path: bytesFrom(path), keys: BigInt(keys) })),
    nextKey: bytesFrom(reply.next ?? ''),
    isRestricted: reply.isRestricted || undefined,
  });
}

async function serveUsage(member: KeyspaceMember, request: UsageRequest, context: CallContext): Promise<Buffer> {
  const query = {
    prefix: byteStringFrom(request.prefix),
    fromKey: byteStringFrom(request.fromKey),
    depth: request.depth || 1,
    limit: rowsOf(request.limit),
  };
  const reply = await member.usage(query, consistencyOf(request), context.options);
  context.reserve(reply.groups.reduce((bytes, { path }) => bytes + ROW_BYTES + path.length, 0));
  return encodeMessage(UsageResponse, {
    header: headerToWire(reply.header),
    groups: reply.groups.map(usageToWire),
    total: usageToWire(reply.total),
    nextKey: bytesFrom(reply.nextKey ?? ''),
    isRestricted: reply.isRestricted,
  });
}

async function serveHistory(member: KeyspaceMember, request: HistoryRequest, context: CallContext): Promise<Buffer> {
  const { key, beforeRevision, limit } = request;
  if (key.length === 0) throw new QuorateError('EMPTY_KEY');
  if (beforeRevision < 0n) throw new QuorateError('INVALID_REVISION', `${beforeRevision}, at least 0`);
  const query = { key: byteStringFrom(key), before: Number(beforeRevision) || Infinity, limit: rowsOf(limit) };
  const reply = await member.history(query, consistencyOf(request), context.options);
  context.reserve(estimateKvBytes(reply.events.map(({ kv }) => kv)));
  return encodeMessage(HistoryResponse, {
    header: headerToWire(reply.header),
    events: reply.events.map((event) => eventToWire(event, false)),
    more: reply.more,
    compactRevision: BigInt(reply.compactRevision),
  });
}

async function serveRecipes(member: KeyspaceMember, request: RecipesRequest, context: CallContext): Promise<Buffer> {
  const reply = await member.recipes(request.directory, consistencyOf(request), context.options);
  context.reserve(reply.objects.reduce((bytes, { prefix }) => bytes + ROW_BYTES + prefix.length, 0));
  return encodeMessage(RecipesResponse, {
    header: headerToWire(reply.header),
    objects: reply.objects.map(({ namespace, name }) => ({
      namespace: bytesFrom(namespace),
      name: bytesFrom(name),
    })),
    isComplete: reply.isComplete,
    hasWorkSets: true,
  });
}

async function serveFindJob(member: KeyspaceMember, request: FindJobRequest, context: CallContext): Promise<Buffer> {
  const query = { prefix: byteStringFrom(request.prefix), id: byteStringFrom(request.id) };
  const { header, job } = await member.findJob(query, consistencyOf(request), context.options);
  const kv = typeof job === 'string' ? undefined : job;
  if (kv !== undefined) context.reserve(estimateKvBytes([kv]));
  return encodeMessage(FindJobResponse, {
    header: headerToWire(header),
    kv: kv && keyValueToWire(kv),
    isIndexed: job !== 'unindexed',
  });
}

function consistencyOf({ serializable }: Read): Consistency {
  return serializable ? SERIALIZABLE : LINEARIZABLE;
}

function rowsOf(limit: number): number {
  return Math.min(limit || ROWS_MAX, ROWS_MAX);
}

function usageToWire({ path, isPrefix, keys, liveBytes, historyVersions, historyBytes }: Usage): PrefixUsage {
  return {
    path: bytesFrom(path),
    isPrefix,
    keys: BigInt(keys),
    liveBytes: BigInt(liveBytes),
    historyVersions: BigInt(historyVersions),
    historyBytes: BigInt(historyBytes),
  };
}
