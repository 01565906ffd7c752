/** The settings and items that a partition set or work set supplies to the workers that share their items. */
import type { WorkerRecord } from '../../../../common/recipes/sets.ts';
import type { CallbackTrace } from '../../supervision/callback-trace.ts';
import type { CallbackReport } from '../../reports/work-reports.ts';
import type { Worker } from '../../workers/worker.ts';
import type { Assignment } from '../../workers/assignment.ts';
import type { SetPolicy } from './set-policy.ts';

/** The items that exist. Each has an ID, which is one segment of a key. */
export interface ItemSource {
  /** False while the items are being read. */
  readonly isKnown: boolean;
  /** Why some items are missing. */
  readonly problem?: string | undefined;
  has(id: string): boolean;
  /** Identifies the current value of an item on all workers. Partitions have no values. */
  versionOf?(id: string): string | undefined;
  /** Returns a function that calls the application for an item. Rejects with INVALID_VALUE if the item cannot run. */
  prepare(id: string, assignment: Assignment): (() => unknown) | Promise<() => unknown>;
}

/** Names an item in messages, traces and reports. */
export interface ItemNames {
  /** Such as `partition 7`. */
  readonly text: string;
  readonly traced: Pick<CallbackTrace, 'name' | 'partition' | 'item'>;
  readonly reported: Pick<CallbackReport, 'partition' | 'item'>;
}

/** One call of `run`, which can span several leases. */
export interface SetSpec {
  /** Names an item in messages, and in the kinds of reports. */
  readonly noun: 'partition' | 'item';
  readonly policy: SetPolicy;
  /** Describes the set, such as `the partitions "mail"`. */
  readonly label: string;
  /** The name in the metric `partitions.owned`. */
  readonly metricName: string;
  /** The prefix of the set's own keys. */
  readonly prefix: string;
  /** The fields of the worker's record that never change. All workers must have the same `count` and `prefix`. */
  readonly fields: Pick<WorkerRecord, 'count' | 'prefix' | 'address'>;
  readonly rebalanceDelay: number;
  readonly progressTimeout: number;
  /** The order in which all workers list the free items. */
  compare(this: void, a: string, b: string): number;
  namesOf(id: string): ItemNames;
  /** Follows the items for one lease. Calls `onChange` for each item that appears, changes or goes, and then `onBatch`. */
  open(worker: Worker, onChange: (id: string) => void, onBatch: () => void): ItemSource;
}
