/** The expanded fields of a cron rule, as `parse` of node-cron 4.6 returns them. */
export interface RuleFields {
  readonly second: readonly number[];
  readonly minute: readonly number[];
  readonly hour: readonly number[];
  /** Dates, or expressions such as `'L'`, `'L-3'`, `'15W'` and `'LW'`. */
  readonly dayOfMonth: readonly (number | string)[];
  readonly month: readonly number[];
  /** Weekdays with 0 for Sunday, or expressions such as `'1#2'` and `'5L'`. */
  readonly dayOfWeek: readonly (number | string)[];
  /** If true, a day needs to match only one of the two day fields. Quorate sets this; node-cron does not. */
  readonly isEitherDay?: boolean;
}
