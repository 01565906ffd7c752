/**
 * A NestJS application of which any number of instances can run. Each tick of the schedule runs on one instance, and
 * one instance is the leader. It needs `experimentalDecorators` in tsconfig.json.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Inject, Injectable, Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Client, type CronRun, put, type Term } from 'quorate';
import { ClusterCron, currentLock, LeaderOnly, QuorateModule, WithLock } from 'quorate/nestjs';

const me = process.argv[2] ?? `instance ${process.pid}`;
const endpoints = process.env['QUORATE_ENDPOINTS'] ?? '127.0.0.1:2379';

@Injectable()
class BillingService {
  @Inject(Client) private readonly client!: Client;

  @ClusterCron('billing/tick', { rule: '* * * * * *', timezone: 'UTC' })
  async tick(run: CronRun): Promise<void> {
    console.log(`${me} runs tick ${run.scheduledAt.toISOString()}`);
    await this.charge('acme', 5);
  }

  @LeaderOnly('billing/leader', { ttl: 3_000 })
  async lead(term: Term): Promise<void> {
    while (!term.stopSignal.aborted) {
      const now = new Date();
      term.assertHeld();
      console.log(`${me} leads in term ${term.token} at ${now.toISOString()}`);
      await delay(200, undefined, { signal: term.stopSignal });
    }
  }

  @WithLock((account: string) => `billing/${account}`, { ttl: 3_000 })
  async charge(account: string, cents: number): Promise<void> {
    const key = `billing/balances/${account}`;
    const balance = Number((await this.client.kv.get(key))?.text() ?? 0);
    // If this process was paused and lost the lock, require() makes the commit fail instead of writing.
    await this.client
      .txn()
      .require(currentLock())
      .then(put(key, String(balance + cents)))
      .commit();
  }
}

@Module({
  imports: [QuorateModule.forRoot({ endpoints, name: me, connectInBackground: true })],
  providers: [BillingService],
})
class AppModule {}

async function main(): Promise<void> {
  const app = await NestFactory.createApplicationContext(AppModule);
  app.enableShutdownHooks();
  console.log(`${me} has started`);
}
void main();
