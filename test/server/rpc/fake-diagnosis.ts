/** A Diagnosis that throws when used, for tests that do not need one. */
import type { Diagnosis } from '../../../server/member/diagnosis/diagnosis.ts';

const unexpected = (): never => {
  throw new Error('this test does not expect a diagnosis call');
};

export const NO_DIAGNOSIS: Diagnosis = {
  report: unexpected,
  events: unexpected,
  redact: unexpected,
  loadHistory: unexpected,
  renewals: unexpected,
  leaseOwners: () => [],
  ownedLeases: unexpected,
  isRoot: unexpected,
  header: unexpected,
  warnings: () => [],
};
