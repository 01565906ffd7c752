/** The gRPC service quorate.v1.Coordination: locks, semaphores and elections. */
import { CoordinationDefinition, GrantObserveRequest } from '../../../proto/gen/quorate/v1/coordination.ts';
import { ownCopy } from '../../../common/own-copy.ts';
import { byteStringFrom } from '../../lib/bytes.ts';
import { QuorateError } from '../../lib/quorate-error.ts';
import { traceFields } from '../../lib/trace-context.ts';
import {
  DESCRIBE_NAMES_MAX,
  EVERY_NAME,
  FORCE_REASON_MAX,
  type GrantMember,
  type QueuesReply,
  type RankedReply,
} from '../../member/grant-member.ts';
import { LINEARIZABLE, SERIALIZABLE } from '../../member/member.ts';
import { decodeMessage } from '../framing/codec.ts';
import { acquireToWire, bytesOfQueues, encodeDescribe, encodeObserve } from './grant-response.ts';
import {
  acquireFrom,
  changeFrom,
  extendFrom,
  forceFrom,
  nameFrom,
  orderFrom,
  pageFrom,
  proclaimFrom,
  releaseFrom,
  releaseOwnedFrom,
} from './grant-request.ts';
import { headerOnly, headerToWire } from '../kv/kv-response.ts';
import { assertFits, type KvLimits } from '../kv/kv-service.ts';
import { openStream, type ResponseWriter, type StreamOptions, type StreamDeps } from '../call/open-stream.ts';
import { type CallContext, type UnaryCalls, WAITING } from '../call/unary-calls.ts';
import { needsSlices } from '../kv/large-response.ts';

export interface CoordinationDeps extends StreamDeps {
  readonly grants: GrantMember;
}

export function serveCoordination(calls: UnaryCalls, deps: CoordinationDeps, limits: KvLimits): void {
  const { acquire, release, proclaim, force } = CoordinationDefinition.methods;
  const { grants, logger } = deps;

  calls.serve(
    CoordinationDefinition,
    acquire,
    async (request, context) => {
      assertFits(context, limits);
      const command = acquireFrom(request);
      const result = await grants.acquire(command, context.options);
      if (result.place === 0 || result.token > 0) return acquireToWire(result);
      const [name = ''] = command.names;
      const place = { attempt: command.attempt, name, change: result.change, until: 'granted' } as const;
      const granted = await context.waiting(async (options) => {
        for (;;) {
          const now = await grants.granted(place, options);
          if (now.token > 0) return now;
        }
      });
      return acquireToWire({ ...granted, place: result.place });
    },
    WAITING,
  );

  calls.serve(CoordinationDefinition, release, async (request, { options }) => {
    const { header, released } = await grants.release(releaseFrom(request), options);
    return { header: headerToWire(header), released };
  });

  calls.serve(CoordinationDefinition, proclaim, async (request, context) => {
    assertFits(context, limits);
    return headerOnly(await grants.proclaim(proclaimFrom(request), context.options));
  });

  calls.serve(CoordinationDefinition, force, async (request, { options, credentials }) => {
    const { reason, token } = request;
    if (reason.length > FORCE_REASON_MAX) {
      throw new QuorateError('INVALID_GRANT', `a reason of ${reason.length} characters, at most ${FORCE_REASON_MAX}`);
    }
    const { header } = await grants.force(forceFrom(request), options);
    const trace = traceFields(credentials.traceparent?.());
    logger.warn('grant released by force', { name: Buffer.from(request.name).toString(), token, reason, ...trace });
    return { header: headerToWire(header) };
  });

  serveOwned(calls, grants);
  serveDescribe(calls, grants);
  serveObserve(deps);
}

function serveOwned(calls: UnaryCalls, grants: GrantMember): void {
  const { extend, releaseOwned } = CoordinationDefinition.methods;
  calls.serve(CoordinationDefinition, extend, async (request, { options }) =>
    acquireToWire(await grants.acquire(extendFrom(request), options)),
  );
  calls.serve(CoordinationDefinition, releaseOwned, async (request, { options }) => {
    const { header, released } = await grants.release(releaseOwnedFrom(request), options);
    return { header: headerToWire(header), released };
  });
}

function serveDescribe(calls: UnaryCalls, grants: GrantMember): void {
  calls.serve(CoordinationDefinition, CoordinationDefinition.methods.describe, async (request, context) => {
    const { options } = context;
    const { name, rangeEnd, skipDenied: skipsDenied } = request;
    const isAll = name.length === 0 && rangeEnd.length === 0;
    const range = isAll
      ? undefined
      : { key: byteStringFrom(name) || EVERY_NAME.key, rangeEnd: byteStringFrom(rangeEnd) };
    const limit = request.limit === 0 ? DESCRIBE_NAMES_MAX : request.limit;
    const order = orderFrom(request.order);
    if (order === undefined && request.after.length > 0) {
      throw new QuorateError(
        'INVALID_GRANT',
        '`after` does not apply to the order by name: set `name` to get the next page',
      );
    }
    const consistency = request.serializable ? SERIALIZABLE : LINEARIZABLE;
    if (order === undefined && !skipsDenied)
      return listing(await grants.describe(range, limit, options, consistency), context);
    const ranking = { order: order ?? 'name', range: range ?? EVERY_NAME, after: pageFrom(request.after), skipsDenied };
    const reply = await grants.ranked(ranking, limit, options, consistency);
    return listing(order === undefined ? { ...reply, last: undefined } : reply, context);
  });
}

/** Encodes a listing of locks. Throws RESPONSE_TOO_LARGE or TOO_MANY_REQUESTS. */
function listing(reply: QueuesReply & Partial<RankedReply>, context: CallContext): Buffer {
  const bytes = bytesOfQueues(reply.queues);
  if (needsSlices(bytes)) context.reserve(bytes);
  return encodeDescribe(reply);
}

/** Observe takes exactly one request. It is bidirectional so that a client can end it by half-closing. */
function serveObserve(deps: CoordinationDeps): void {
  const { observe: method } = CoordinationDefinition.methods;
  deps.streams.serve(CoordinationDefinition, method, (stream) => {
    const request = Promise.withResolvers<Buffer>();
    let hasRequest = false;
    const writer = openStream(stream, { ...deps, followsChanges: true }, method.name, async (responses, options) => {
      const { signal } = options;
      signal.throwIfAborted();
      signal.addEventListener('abort', () => request.reject(signal.reason), { once: true });
      await observe(responses, await request.promise, deps.grants, options);
    });
    return {
      message(bytes) {
        if (hasRequest) writer.abort(new QuorateError('INVALID_FRAME', 'one stream observes one name'));
        hasRequest = true;
        request.resolve(ownCopy(bytes));
      },
      halfClosed: () => writer.abort(new QuorateError('CANCELED')),
      drained: () => writer.drained(),
      closed: () => writer.closed(),
    };
  });
}

/** Streams a lock's holders and waiters after each change, until aborted. A slow client gets only the latest. */
async function observe(
  writer: ResponseWriter,
  request: Buffer,
  grants: GrantMember,
  options: StreamOptions,
): Promise<void> {
  const { name, change } = decodeObserve(request);
  // `change` is the last lock state version that the client saw. With 0 (none), send the state at once, even if the
  // lock was never used.
  let last = change === 0n ? -1 : changeFrom(change);
  for (;;) {
    const queue = await grants.next(name, last, options);
    last = queue.change;
    await writer.send(encodeObserve(grants.header(), queue, grants.time));
  }
}

/** Returns no Buffer, because the stream would keep its block of the Buffer pool alive. */
function decodeObserve(request: Buffer): { readonly name: string; readonly change: bigint } {
  const { name, change } = decodeMessage(GrantObserveRequest, request);
  return { name: nameFrom(name), change };
}
