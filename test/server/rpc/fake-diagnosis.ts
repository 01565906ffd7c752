/** A Diagnosis that throws when used, for tests that do not need one. */
import type { Diagnosis } from '../../../server/member/diagnosis/diagnosis.js';

const nobody = (): never => {
  throw new Error('this test does not expect a diagnosis call');
};

export const NO_DIAGNOSIS: Diagnosis = {
  report: nobody,
  events: nobody,
  renewals: nobody,
  isRoot: nobody,
  header: nobody,
  warnings: () => [],
};
