/** For doors behind which nobody asks how the member is. */
import type { Diagnosis } from '../../../server/member/diagnosis/diagnosis.js';

const nobody = (): never => {
  throw new Error('nobody asks for a diagnosis here');
};

export const NO_DIAGNOSIS: Diagnosis = {
  report: nobody,
  events: nobody,
  renewals: nobody,
  header: nobody,
  warnings: () => [],
};
