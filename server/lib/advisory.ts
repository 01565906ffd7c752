/** A risk in a setup that works. Unlike a member's warnings, it does not fail `quoratectl doctor --strict`. */
export interface Advisory {
  /** A stable identifier for scripts. */
  readonly code: string;
  /** A short description, which is also used as a title. */
  readonly problem: string;
  readonly effect: string;
  readonly advice: string;
}
