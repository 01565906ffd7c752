/** Finds the job methods of an application's providers and controllers. */
import { MetadataScanner, type ModulesContainer } from '@nestjs/core';
import { invalidArgument } from '../../core/quorate-error.ts';
import { findJobSpec, type JobSpec } from './job-decorators.ts';

export type Job = JobSpec & {
  /** `Class.method`, for messages. */
  readonly method: string;
  readonly call: (argument: unknown) => unknown;
};

/** The metadata that `@Cron`, `@Interval` and `@Timeout` of `@nestjs/schedule` put on a method. */
const NEST_SCHEDULE = 'SCHEDULER_TYPE';

/** Returns the jobs. Throws INVALID_ARGUMENT for a job that cannot run as declared. */
export function findJobs(modules: ModulesContainer): readonly Job[] {
  const scanner = new MetadataScanner();
  const wrappers = [...modules.values()].flatMap((module) => [
    ...module.providers.values(),
    ...module.controllers.values(),
  ]);
  // Several tokens can provide the same instance.
  const seen = new Set<object>();
  const jobs = new Map<string, Job>();
  for (const wrapper of wrappers) {
    const isSingleton = wrapper.isDependencyTreeStatic() && !wrapper.isTransient;
    const instance: unknown = wrapper.instance;
    if (typeof instance !== 'object' || instance === null || seen.has(instance)) continue;
    seen.add(instance);
    for (const key of scanner.getAllMethodNames(Object.getPrototypeOf(instance))) {
      const spec = findJobSpec(instance, key);
      if (spec === undefined) continue;
      const method = `${instance.constructor.name}.${key}`;
      const body = Reflect.get(instance, key) as (argument: unknown) => unknown;
      const id = `${spec.decorator}(${JSON.stringify(spec.name)})`;
      if (!isSingleton) {
        throw invalidArgument(
          `${id} on ${method} needs a singleton, but its class is transient, is request-scoped, or depends on a request-scoped provider`,
        );
      }
      if (Reflect.hasMetadata(NEST_SCHEDULE, body)) {
        throw invalidArgument(
          `${method} also has a decorator of @nestjs/schedule, which would call it on every instance: use only @ClusterCron`,
        );
      }
      const other = jobs.get(id)?.method;
      if (other !== undefined) {
        throw invalidArgument(
          `${id} is on both ${other} and ${method}: use a name for each method, and provide each class in one module`,
        );
      }
      jobs.set(id, { ...spec, method, call: (argument) => body.call(instance, argument) });
    }
  }
  return [...jobs.values()];
}
