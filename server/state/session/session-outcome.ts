import { isSessionWriteKind } from '../model/command-kinds.js';
import type { Outcome, SessionOutcome } from '../model/result.js';

export function isSessionOutcome(outcome: Outcome): outcome is SessionOutcome {
  return !outcome.ok || isSessionWriteKind(outcome.result.kind);
}
