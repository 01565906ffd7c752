import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { describe, expect, it, onTestFinished } from 'vitest';
import { put, QuorateError, type Term, whenHeld } from '../../../../client/index.ts';
import { silentLogger } from '../../../../client/lib/logger.ts';
import { errorOf, startCluster } from '../../fixture.ts';

async function start() {
  const cluster = await startCluster();
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (text: string) => void warnings.push(text) };
  const client = await cluster.connect('client', { namespace: 'app/', logger });
  const other = await cluster.connect('other', { namespace: 'app/' });
  return { cluster, client, warnings, election: client.election('e'), rival: other.election('e') };
}

const abortsOf = (term: Term): boolean[] => [term.signal.aborted, term.stopSignal.aborted, term.lostSignal.aborted];

describe('election.leader', () => {
  it('returns the same state as observe, and null without a leader', async () => {
    const { election, rival } = await start();
    expect(await rival.leader()).toBeNull();
    const term = await election.campaign({ value: 'a' });
    expect(await rival.leader()).toEqual({
      leader: { value: Uint8Array.of(97), attempt: term.attempt },
      term: term.token,
    });
    await term.proclaim('b');
    expect(await rival.leader()).toEqual((await rival.observe().next()).value);
    await term.resign();
    expect(await rival.leader()).toBeNull();
  });

  it('returns null during the lock-delay of a lost term', async () => {
    const { cluster, client, election, rival } = await start();
    await election.campaign({ ttl: 3_000, lockDelay: 20_000 });
    cluster.isolate(client);
    await cluster.advance(8_000);
    expect(await rival.leader()).toBeNull();
  });
});

describe('election.campaign', () => {
  it('leads until the disposal, even if its signal option aborts', async () => {
    const { cluster, client, election, rival, warnings } = await start();
    const stop = new AbortController();
    const term = await election.campaign({ signal: stop.signal });
    const next = rival.lead(({ token }) => token);
    stop.abort();
    await cluster.advance(30_000);
    await client.txn().require(term).then(put('k', 'v')).commit();
    await term[Symbol.asyncDispose]();
    expect(await cluster.advanceUntil(next)).toBeGreaterThan(term.token);
    expect([term.state, abortsOf(term), warnings]).toEqual(['released', [false, false, false], []]);
  });

  it('aborts all signals on a loss, and can then be called again', async () => {
    const { cluster, client, election, rival } = await start();
    const term = await election.campaign();
    cluster.isolate(client);
    const next = await cluster.advanceUntil(rival.campaign());
    expect([term.state, abortsOf(term)]).toEqual(['lost', [true, true, true]]);
    cluster.heal();
    await next.resign();
    expect((await cluster.advanceUntil(election.campaign())).token).toBeGreaterThan(next.token);
  });

  it('ends its term and its wait when the client closes, without a warning', async () => {
    const { cluster, client, election, rival, warnings } = await start();
    const term = await election.campaign();
    const waiting = client
      .election('e')
      .campaign()
      .catch((error: unknown) => error);
    await cluster.advanceUntil(client.close(), { timeLimit: 1_000 });
    expect(await waiting).toMatchObject({ code: 'CLOSED' });
    expect([abortsOf(term), await rival.leader(), warnings]).toEqual([[true, true, true], null, []]);
  });

  it('keeps its term through an outage with outageGrace', async () => {
    const { cluster, election } = await start();
    const term = await election.campaign({ outageGrace: 60_000 });
    cluster.kill('m1');
    await cluster.advance(20_000);
    expect(term.state).toBe('jeopardy');
    cluster.restart('m1');
    await cluster.advanceUntil(whenHeld(term));
    expect((await cluster.advanceUntil(election.leader()))?.term).toBe(term.token);
  });

  it('allows one candidacy per object, also after a refused handover', async () => {
    const { election } = await start();
    const owned = { code: 'GRANT_OWNED' };
    const first = election.campaign();
    await expect(election.campaign()).rejects.toMatchObject(owned);
    const term = await first;
    await expect(term.resign({ to: 'absent' })).rejects.toMatchObject({ code: 'GRANT_NOT_FOUND' });
    await expect(election.lead(() => 1)).rejects.toMatchObject(owned);
    await term.resign();
    await expect(election.lead(() => election.campaign())).rejects.toMatchObject(owned);
  });

  it('leaves the queue after its timeout', async () => {
    const { cluster, election, rival } = await start();
    const term = await rival.campaign();
    expect(await errorOf(cluster, election.campaign({ timeout: 1_000 }))).toMatchObject({ timeoutReason: 'held' });
    await term.resign();
    expect((await cluster.advanceUntil(election.campaign())).state).toBe('held');
  });

  it('is traced as an election', async () => {
    const { election } = await start();
    const events: unknown[] = [];
    const record = (event: unknown): void => void events.push(event);
    subscribe('quorate:grant', record);
    onTestFinished(() => void unsubscribe('quorate:grant', record));
    await (await election.campaign()).resign();
    expect(events.at(-1)).toMatchObject({ kind: 'released', grant: { target: 'election' } });
  });

  it.each(['host', Buffer.from('host'), () => 1, { value: 1 }, { forceResign: true }])(
    'rejects the argument %o, as leader does',
    async (argument) => {
      const { election } = await start();
      await expect(election.campaign(argument as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
      await expect(election.leader(argument as never)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
    },
  );
});

describe('election.lead', () => {
  it.each(['TOO_MANY_REQUESTS', 'NO_LEADER'] as const)(
    'with outageGrace rejects with a %s of its callback while its own client is connected',
    async (code) => {
      const { cluster, election } = await start();
      let runs = 0;
      const failOnce = (): void => {
        if (++runs === 1) throw new QuorateError(code);
      };
      expect(await errorOf(cluster, election.lead(failOnce, { outageGrace: 60_000 }))).toMatchObject({ code });
    },
  );
});
