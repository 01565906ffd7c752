import type { OnApplicationBootstrap, OnModuleDestroy } from '@nestjs/common';
import type { ModulesContainer } from '@nestjs/core';
import { waitAtMost } from '../../calls/waiting.ts';
import type { Client } from '../../client.ts';
import { isQuorateError, QuorateError } from '../../core/quorate-error.ts';
import type { Logger } from '../../lib/logger.ts';
import { stopReason } from '../../recipes/supervision/stopping.ts';
import { campaign } from './campaign.ts';
import { findJobs, type Job } from './find-jobs.ts';
import { keepRunning } from './keep-running.ts';

export interface JobsDeps {
  readonly client: Client;
  readonly modules: ModulesContainer;
  readonly logger: Logger;
  /** Default: the timeout of `client.close`. */
  readonly shutdownTimeoutMs: number | undefined;
  /** If false, the jobs are only checked. */
  readonly runsJobs: boolean;
}

/** Starts and stops the `@ClusterCron`, `@LeaderOnly` and `@EveryInstance` methods of one application. */
export class Jobs implements OnApplicationBootstrap, OnModuleDestroy {
  readonly #deps: JobsDeps;
  readonly #stopping = new AbortController();
  /** For each started job, a function that resolves when the job has stopped. */
  readonly #started = new Map<Job, () => Promise<void>>();

  constructor(deps: JobsDeps) {
    this.#deps = deps;
  }

  async onApplicationBootstrap(): Promise<void> {
    try {
      for (const job of findJobs(this.#deps.modules)) if (this.#deps.runsJobs) await this.#start(job);
    } catch (error) {
      await this.onModuleDestroy();
      throw error;
    }
  }

  async onModuleDestroy(): Promise<void> {
    const { client, logger, shutdownTimeoutMs = client.defaultCloseTimeout } = this.#deps;
    this.#stopping.abort(stopReason('the application is shutting down'));
    const stops = [...this.#started].map(([job, stop]) => stop().then(() => this.#started.delete(job)));
    await waitAtMost(client.clock, shutdownTimeoutMs, Promise.all(stops));
    for (const { decorator, method } of this.#started.keys()) {
      logger.warn(`${decorator} ${method} has not stopped within the shutdownTimeout of ${shutdownTimeoutMs} ms`);
    }
    this.#started.clear();
  }

  async #start(job: Job): Promise<void> {
    const { client, logger } = this.#deps;
    if (job.decorator === '@EveryInstance') {
      const ended = keepRunning(client, job, logger, this.#stopping.signal);
      this.#started.set(job, () => ended);
      return;
    }
    const subject = `${job.decorator} on ${job.method}`;
    if (!client.isExactlyOnce) {
      throw new QuorateError('UNSUPPORTED', { detail: `${subject} needs a Quorate cluster, not etcd` });
    }
    if (job.decorator === '@LeaderOnly') {
      const ended = campaign(client, job, logger, this.#stopping.signal);
      this.#started.set(job, () => ended);
      return;
    }
    const schedule = await client.cron(job.name, job.options, job.call).catch((cause: unknown) => {
      throw isQuorateError(cause)
        ? new QuorateError(cause.code, { detail: `${subject}: ${cause.detail}`, cause })
        : cause;
    });
    this.#started.set(job, () => schedule.close());
  }
}
