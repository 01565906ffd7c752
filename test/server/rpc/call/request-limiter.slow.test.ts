import { describe, expect, it } from 'vitest';
import { bytesHeldMax, RequestLimiter, requestsInFlightMax } from '../../../../server/rpc/call/request-limiter.ts';
import { codeOfSync } from '../../../harness/error-codes.ts';

describe('RequestLimiter', () => {
  it('rejects a request beyond the in-flight limit until another one finishes', () => {
    const limiter = new RequestLimiter();
    for (let n = 0; n < requestsInFlightMax; n += 1) limiter.enter(0);
    expect(codeOfSync(() => limiter.enter(0))).toBe('TOO_MANY_REQUESTS');
    limiter.leave(0);
    expect(codeOfSync(() => limiter.enter(0))).toBe('ok');
  });

  it('applies one byte limit to requests and unsent responses together', () => {
    const limiter = new RequestLimiter();
    limiter.enter(1000);
    limiter.hold(bytesHeldMax - 1000);
    expect(codeOfSync(() => limiter.enter(1))).toBe('TOO_MANY_REQUESTS');
    expect(codeOfSync(() => limiter.enter(0))).toBe('ok');
    limiter.release(1);
    expect(codeOfSync(() => limiter.enter(1))).toBe('ok');
    expect(limiter.bytesHeld).toBe(bytesHeldMax);
  });

  it('rejects new requests after close(), and waits for those in flight', async () => {
    const limiter = new RequestLimiter();
    limiter.enter(1);
    limiter.enter(1);
    let isIdle = false;
    const idle = limiter.close().then(() => {
      isIdle = true;
    });
    expect(codeOfSync(() => limiter.enter(1))).toBe('STOPPED');
    limiter.leave(1);
    await Promise.resolve();
    expect(isIdle).toBe(false);
    limiter.leave(1);
    await idle;
    expect(isIdle).toBe(true);
  });

  it('closes immediately when idle, and can be closed twice', async () => {
    const limiter = new RequestLimiter();
    await limiter.close();
    await limiter.close();
  });
});
