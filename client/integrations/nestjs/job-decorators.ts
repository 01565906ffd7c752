/** Decorators that mark a method as a background job. They only record metadata, which jobs.ts reads at startup. */
import { reconnectMsOf } from '../../core/disconnect-options.ts';
import { checkTtl } from '../../core/durations.ts';
import { invalid } from '../../core/numbers.ts';
import { checkOptions, type NamesOf } from '../../core/option-names.ts';
import { outageGraceOf } from '../../core/outage-options.ts';
import { invalidArgument } from '../../core/quorate-error.ts';
import type { CronRun } from '../../recipes/cron/run.ts';
import { CRON_OPTIONS, type CronOptions, type IntervalCronOptions } from '../../recipes/cron/spec.ts';
import type { LeadOptions } from '../../recipes/elections/election.ts';
import type { Term } from '../../recipes/elections/term.ts';
import { keysToRead } from '../../recipes/locks/grant-values.ts';
import { checkMethod } from './check-method.ts';

/** Options of {@link LeaderOnly}. They mean the same as for `election.lead`. */
export type LeaderOnlyOptions = Omit<LeadOptions, 'timeout' | 'signal' | 'lease' | 'restart'>;

/** A decorator of a method that takes `Argument` or nothing. */
export type JobDecorator<Argument> = <Method extends (argument: Argument) => unknown>(
  target: object,
  key: string,
  descriptor: TypedPropertyDescriptor<Method>,
) => void;

export type JobSpec =
  | { readonly decorator: '@ClusterCron'; readonly name: string; readonly options: CronOptions | IntervalCronOptions }
  | { readonly decorator: '@LeaderOnly'; readonly name: string; readonly options: LeaderOnlyOptions }
  | { readonly decorator: '@EveryInstance'; readonly name: string };

/** The metadata is stored by class and method name, so that it survives decorators that replace the function. */
const JOB = 'quorate:job';

const LEADER_ONLY_OPTIONS: NamesOf<LeaderOnlyOptions> = {
  ttl: true,
  releaseOnDisconnect: true,
  outageGrace: true,
  value: true,
  stopTimeout: true,
  progressTimeout: true,
  forceResign: true,
  priority: true,
  lockDelay: true,
  metadata: true,
  read: true,
};

/**
 * Runs the method on a cron schedule, each time on one instance of the application. The method receives the `CronRun`.
 * The options are those of `client.cron`, and an invalid one fails the application's startup.
 *
 * @example
 * ```ts
 * @ClusterCron('report', { rule: '0 3 * * *', timezone: 'UTC' })
 * async report(run: CronRun): Promise<void> {}
 * ```
 */
export function ClusterCron(name: string, options: CronOptions | IntervalCronOptions): JobDecorator<CronRun> {
  if (typeof options !== 'object' || options === null)
    throw invalid('@ClusterCron needs { rule, timezone } or { every }', options);
  checkOptions('@ClusterCron', options, CRON_OPTIONS);
  return marker({ decorator: '@ClusterCron', name, options });
}

/**
 * Calls the method each time this instance becomes the leader of the election `name`. The method receives the term,
 * and must stop its work when `term.stopSignal` aborts. If the method returns, the instance remains the leader. If it
 * throws, the instance logs the error, resigns, and campaigns again after a backoff of 1 to 30 s.
 *
 * @example
 * ```ts
 * @LeaderOnly('indexer')
 * async index(term: Term): Promise<void> {
 *   while (!term.stopSignal.aborted) await this.indexNextBatch(term.token);
 * }
 * ```
 */
export function LeaderOnly(name: string, options: LeaderOnlyOptions = {}): JobDecorator<Term> {
  checkOptions('@LeaderOnly', options, LEADER_ONLY_OPTIONS);
  if (options.ttl !== undefined) checkTtl('ttl', options.ttl);
  reconnectMsOf(options);
  outageGraceOf(options);
  keysToRead(options.read);
  return marker({ decorator: '@LeaderOnly', name, options });
}

/**
 * Calls the method on every instance of the application, for work such as a queue consumer or a partition worker. The
 * method receives a signal that aborts on shutdown. If it throws, the instance logs the error and calls it again after a
 * backoff of 1 to 30 s. `name` must be unique in the application.
 *
 * @example
 * ```ts
 * @EveryInstance('receipts')
 * consume(signal: AbortSignal): Promise<void> {
 *   return this.receipts.process((job) => this.send(job.value), { signal });
 * }
 * ```
 */
export function EveryInstance(name: string): JobDecorator<AbortSignal> {
  checkOptions('@EveryInstance', arguments[1], {});
  return marker({ decorator: '@EveryInstance', name });
}

/** Returns the job that a method of `instance` declares or inherits. */
export function findJobSpec(instance: object, key: string): JobSpec | undefined {
  return Reflect.getMetadata(JOB, instance, key);
}

function marker<Argument>(job: JobSpec): JobDecorator<Argument> {
  if (typeof job.name !== 'string' || job.name === '') throw invalid(`${job.decorator} needs a name`, job.name);
  return (target, key, descriptor) => {
    const method = checkMethod(job.decorator, target, key, descriptor);
    if (Reflect.hasOwnMetadata(JOB, target, key)) {
      throw invalidArgument(
        `${method} can have only one @ClusterCron, @LeaderOnly or @EveryInstance: use a method for each`,
      );
    }
    Reflect.defineMetadata(JOB, job, target, key);
  };
}
