/** The parameters and responses that the REST endpoints of renewed and of expiring locks have in common. */
import { ownCopy } from '../../../common/own-copy.ts';
import { type Exchange, reply } from '../reply.ts';
import { JSON_TYPE, text } from '../routes.ts';
import type { LockRequest } from './attempts.ts';
import type { Calls } from './calls.ts';
import { lockName } from './lock-names.ts';
import type { Target } from './target.ts';

const TTL_S = 60;
const WAIT_S_MAX = 86_400;
/** The maximum length of the User-Agent text that is stored with a lock to identify its holder. */
const AGENT_LENGTH_MAX = 200;

/** Parses a POST. Throws BadRequest. */
export function lockRequestOf({ request }: Exchange, target: Target, ttlMax: number): LockRequest {
  target.allowOnly('ttl', 'wait', 'owner', 'namespace');
  const ttl = target.integer('ttl', 1, ttlMax) ?? TTL_S;
  const wait = target.integer('wait', 0, WAIT_S_MAX) ?? 0;
  const agent = request.headers['user-agent']?.slice(0, AGENT_LENGTH_MAX) ?? 'HTTP';
  const metadata = ownCopy(Buffer.from(`${agent} at ${request.socket.remoteAddress}`));
  return { name: lockName(target), ttl, waitMs: wait * 1_000, metadata };
}

/** Calls `giveUp` unless the client receives the next response, because it cannot release a lock that it does not know of. */
export function unlessDelivered({ over, response }: Exchange, calls: Calls, giveUp: () => Promise<void>): void {
  const hasLeft = calls.isOver;
  void over.then(() => {
    if (hasLeft || !response.writableFinished) void giveUp();
  });
}

export function replyWithJson(exchange: Exchange, fields: object): void {
  reply(exchange, { status: 200, type: JSON_TYPE, body: `${JSON.stringify(fields)}\n` });
}

export function replyUnavailable(exchange: Exchange): void {
  reply(exchange, text(409, 'another client holds the lock\n'));
}
