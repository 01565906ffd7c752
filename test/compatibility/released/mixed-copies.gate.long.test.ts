/**
 * The integrations and functions of the current SDK work with a client from another copy of the package, such as that of
 * `quorate/testing` or of the other module format. That copy has its own module state, and may be of the previous release.
 */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { createRequire } from 'node:module';
import { Module, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { fastify } from 'fastify';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { z } from 'zod';
import { clusterCron } from '../../../client/cron-index.ts';
import * as sdk from '../../../client/index.ts';
import { fastifyQuorate } from '../../../client/integrations/fastify/index.ts';
import {
  ClusterCron,
  currentLock,
  LeaderOnly,
  QuorateModule,
  WithLock,
} from '../../../client/integrations/nestjs/index.ts';
import { silentLogger } from '../../../client/lib/logger.ts';
import { never } from '../../client/fixture.ts';
import { failWith } from '../../console/incidents.ts';
import { startTimedMember } from '../../console/timed-member.ts';
import { expensiveIf } from '../../harness/tags.ts';
import { needsHistory, releasedSdk } from './old-release.ts';

const loadBuiltSdk = (): typeof sdk => createRequire(import.meta.url)('../../../dist/cjs/client/index.js');
const releases = needsHistory() ? ['the previous release'] : [];
const ITEMS = { prefix: 'tenants/', value: z.number() };

// The build of the previous release takes a minute.
for (const copy of ['this build', ...releases])
  describe(`a client of ${copy}`, expensiveIf(copy !== 'this build'), () => {
    let other: typeof sdk;
    beforeAll(async () => {
      other = copy === 'this build' ? loadBuiltSdk() : await releasedSdk();
    }, 600_000);

    async function start() {
      const member = await startTimedMember();
      const client = await other.connect(member.server, { clock: member.clock, logger: silentLogger });
      onTestFinished(() => client.close({ timeout: 0 }));
      return { ...member, client };
    }

    async function startNest(provider: Type) {
      const member = await start();
      @Module({ imports: [QuorateModule.forRoot({ client: member.client })], providers: [provider] })
      class Root {}
      const app = await NestFactory.createApplicationContext(Root, { logger: false, abortOnError: false });
      return { ...member, app };
    }

    it('calls a @LeaderOnly method again after its error, and stops the failed term', async () => {
      const terms: sdk.Term[] = [];
      class Indexer {
        @LeaderOnly('indexer')
        run(term: sdk.Term): void {
          if (terms.push(term) === 1) throw new Error('disk full');
        }
      }
      const { clock } = await startNest(Indexer);
      await clock.advance(10_000);
      expect(terms.map(({ stopSignal }) => stopSignal.aborted)).toEqual([true, false]);
    });

    it.each([500, 5_000])('keeps the term of a returned @LeaderOnly method with progressTimeout %i', async (ms) => {
      const terms: sdk.Term[] = [];
      class Indexer {
        @LeaderOnly('indexer', { progressTimeout: ms })
        run(term: sdk.Term): void {
          terms.push(term);
        }
      }
      const { clock } = await startNest(Indexer);
      await clock.advance(20_000);
      expect(terms.map(({ state }) => state)).toEqual(['held']);
    });

    it('ends the term of a hung @LeaderOnly method after its progressTimeout', async () => {
      const terms: sdk.Term[] = [];
      class Indexer {
        @LeaderOnly('indexer', { progressTimeout: 5_000 })
        run(term: sdk.Term): Promise<void> {
          terms.push(term);
          return never();
        }
      }
      const { clock } = await startNest(Indexer);
      await clock.advance(7_000);
      expect(terms.map(({ signal }) => signal.aborted)).toEqual([true]);
    });

    it('reports and traces the errors of a @LeaderOnly method', { tags: 'expensive' }, async () => {
      const kinds = new Set<string>();
      const record = (event: unknown): void => void kinds.add((event as sdk.CallbackEvent).kind);
      subscribe('quorate:callback', record);
      onTestFinished(() => void unsubscribe('quorate:callback', record));
      class Indexer {
        @LeaderOnly('indexer')
        run(): void {
          failWith('disk full')();
        }
      }
      const { clock, findings } = await startNest(Indexer);
      await clock.advance(20_000);
      expect(await findings()).toMatchObject([{ code: 'election-failing' }]);
      expect([...kinds]).toEqual(['started', 'failed']);
    });

    it('runs @WithLock and @ClusterCron methods', async () => {
      class Billing {
        runs = 0;
        @ClusterCron('bill', { rule: '* * * * * *', timezone: 'UTC' })
        bill(): void {
          this.runs += 1;
        }
        @WithLock('account')
        async withdraw(): Promise<number> {
          return currentLock().token;
        }
      }
      const { app, clock } = await startNest(Billing);
      expect(await app.get(Billing).withdraw()).toBeGreaterThan(0);
      await clock.advance(5_000);
      expect(app.get(Billing).runs).toBeGreaterThan(0);
    });

    it('serves the idempotency records and rate limits of Fastify routes', async () => {
      const { client } = await start();
      const app = fastify();
      await app.register(fastifyQuorate, { client });
      let calls = 0;
      const quorate = { idempotency: { scope: () => 'ann' }, rateLimit: { limit: 2, window: 3_600_000 } };
      app.post('/', { config: { quorate } }, () => String((calls += 1)));
      const post = () => app.inject({ method: 'POST', url: '/', headers: { 'idempotency-key': 'k' } });
      const responses = [await post(), await post(), await post()];
      expect(responses.map(({ statusCode }) => statusCode)).toEqual([200, 200, 429]);
      expect(calls).toBe(1);
    });

    it('runs a work set', async () => {
      const { client, clock } = await start();
      const items: string[] = [];
      void sdk.workSet(client, 'connectors', ITEMS).run(({ key }) => items.push(key));
      await client.kv.put('tenants/acme', '1');
      await clock.advance(1_000);
      expect(items).toEqual(['acme']);
    });

    it('is accepted by the functions that take a client or a lock', async () => {
      const { client } = await start();
      expect(sdk.isReady(client)).toBe(true);
      expect(sdk.isLive(client)).toBe(true);
      await (await clusterCron(client, { name: 'tick', timezone: 'UTC' })).close();
      const lock = await client.mutex('wallet').acquire();
      await sdk.whenHeld(lock);
      sdk.reportProgress(lock);
      const txn = client.txn().require(lock).then(sdk.put('k', 'v'), sdk.fence('wallet', lock));
      expect(await txn.commit()).toMatchObject({ ok: true });
      await lock.release();
      await expect(sdk.whenHeld(lock)).rejects.toSatisfy(sdk.isLockLost);
    });
  });
