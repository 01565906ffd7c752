/** What `parse` of node-cron 4.6 makes of a rule. */
export interface RuleFields {
  readonly second: readonly number[];
  readonly minute: readonly number[];
  readonly hour: readonly number[];
  /** `'L'`, `'L-3'`, `'15W'` and `'LW'` too. */
  readonly dayOfMonth: readonly (number | string)[];
  readonly month: readonly number[];
  /** 0 is Sunday; `'1#2'` and `'5L'` too. */
  readonly dayOfWeek: readonly (number | string)[];
  /** Not set by node-cron. True: a day needs to match only one of the two day fields. */
  readonly isEitherDay?: boolean;
}
