import type { IncomingMessage, ServerResponse } from 'node:http';
import { describe, expect, it } from 'vitest';
import {
  claimOf,
  fenceRequests,
  fenceStatus,
  fencingHeader,
  requestClaim,
} from '../../../../client/integrations/fence/index.ts';
import { QuorateError } from '../../../../client/index.ts';
import { unheld } from './two-holders.ts';

const received = (value: string | undefined): { 'fencing-token'?: string } =>
  value === undefined ? {} : { 'fencing-token': value };

describe('the Fencing-Token header', () => {
  it.each(['billing/close', 'a', 'a;b', 'a, b', '100 %', 'größe', 'line\nbreak', '😀', '%2F'])(
    'round-trips the resource name %j and the token',
    (name) => {
      const header = fencingHeader({ name, grant: unheld(42) })['Fencing-Token'];
      expect(header).toMatch(/^[\x21-\x7e]+;42$/);
      expect(claimOf(received(header), name)).toMatchObject({ name, grant: { token: 42 } });
    },
  );

  it('does not escape a slash in the resource name', () => {
    expect(fencingHeader({ name: 'billing/close', grant: unheld(7) })).toEqual({ 'Fencing-Token': 'billing/close;7' });
  });

  it('cannot be created after the lock is lost', () => {
    const assertHeld = (): never => {
      throw new QuorateError('GRANT_LOST');
    };
    expect(() => fencingHeader({ name: 'a', grant: { token: 1, assertHeld } })).toThrow('GRANT_LOST');
  });

  it.each([
    undefined,
    '',
    'a',
    'a;',
    ';1',
    'a;0',
    'a;-1',
    'a;01',
    'a;1.5',
    'a;1e3',
    'a; 1',
    'a;1 ',
    'a;9007199254740992',
    'a;99999999999999999999',
    'a;1, a;2',
    'a;1;2',
    'b;1',
    'A;1',
    '%;1',
    '%61%;1',
  ])('is rejected if it is malformed: %j', (value) => {
    expect(() => claimOf(received(value), 'a')).toThrow('INVALID_ARGUMENT');
  });

  it('accepts tokens up to Number.MAX_SAFE_INTEGER', () => {
    expect(claimOf(received('a;9007199254740991'), 'a').grant.token).toBe(Number.MAX_SAFE_INTEGER);
  });
});

describe('fenceStatus (the HTTP status for a fencing error)', () => {
  it('maps FENCED to 409, INVALID_ARGUMENT to 400 and other errors to undefined', () => {
    expect(fenceStatus(new QuorateError('FENCED'))).toBe(409);
    expect(fenceStatus(new QuorateError('INVALID_ARGUMENT'))).toBe(400);
    expect(fenceStatus(new QuorateError('OUTCOME_UNKNOWN'))).toBeUndefined();
    expect(fenceStatus(new Error('x'))).toBeUndefined();
  });
});

/** A minimal `ServerResponse` that records a rejection. */
class RecordedResponse {
  status = 0;
  body = '';
  readonly ended: Promise<void>;
  #end: () => void = () => undefined;

  constructor() {
    this.ended = new Promise((resolve) => {
      this.#end = resolve;
    });
  }

  writeHead(status: number): void {
    this.status = status;
  }

  end(body: string): void {
    this.body = body;
    this.#end();
  }
}

/** Runs one request through the middleware. Returns the rejection's status, or the argument passed to `next`. */
async function pass(header: string | undefined, claim: () => Promise<unknown>): Promise<unknown> {
  const request = { headers: received(header) } as unknown as IncomingMessage;
  const response = new RecordedResponse();
  const middleware = fenceRequests({ name: 'a', claim });
  return new Promise((resolve) => {
    void response.ended.then(() => resolve(response.status));
    middleware(request, response as unknown as ServerResponse, (error) => resolve(error ?? requestClaim(request)));
  });
}

describe('the HTTP middleware that checks fencing tokens', () => {
  it('passes on a request whose token the store accepts, and exposes the token', async () => {
    expect(await pass('a;5', async () => undefined)).toMatchObject({ name: 'a', grant: { token: 5 } });
  });

  it('responds with 409 to a stale token, and with 400 to an invalid or missing header', async () => {
    const refuses = async (): Promise<never> => {
      throw new QuorateError('FENCED');
    };
    expect(await pass('a;5', refuses)).toBe(409);
    const requested = async (): Promise<never> => {
      throw new Error('asked');
    };
    expect(await pass('b;5', requested)).toBe(400);
    expect(await pass(undefined, requested)).toBe(400);
  });

  it('passes other errors to next()', async () => {
    const failure = new Error('the store is down');
    expect(await pass('a;5', () => Promise.reject(failure))).toBe(failure);
  });

  it('is required by requestClaim(), which throws for a request whose token was not checked', () => {
    expect(() => requestClaim({} as IncomingMessage)).toThrow('INVALID_ARGUMENT');
  });
});
