/** The exit codes of quoratectl. Scripts depend on them, so a code never changes its meaning. */
export const exitCodes = {
  done: 0,
  /** The command failed, or a health check found a problem. */
  failed: 1,
  usage: 2,
  notFound: 3,
  /** No member can be reached, there is no leader, or a request timed out. */
  unavailable: 4,
  /** A write may or may not have been applied. */
  unknownOutcome: 5,
  denied: 6,
  /** A condition of `txn`, `--if-rev` or `--if-absent` is false, or a fencing token is stale. */
  conditionFalse: 7,
  interrupted: 130,
} as const;

export type Exit = keyof typeof exitCodes;
