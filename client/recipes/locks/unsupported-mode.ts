/** Reports a lock option that the cluster is too old for. */
import { isQuorateError, messageOf, QuorateError } from '../../core/quorate-error.js';

/** The wire mode of each option, and the release that has introduced it. */
const MODES = { steal: { mode: 2, release: '0.4.0' }, duration: { mode: 3, release: '0.10.0' } } as const;

/**
 * Returns a rejection handler that throws UNSUPPORTED. An older member does not know the option's mode or request, and a
 * newer member refuses it while an older one is left.
 */
export function throwAsUnsupported(option: keyof typeof MODES): (cause: unknown) => never {
  const { mode, release } = MODES[option];
  return (cause) => {
    const isUnknownMode = isQuorateError(cause, 'INVALID_GRANT') && cause.detail.includes(`mode ${mode}`);
    if (!isUnknownMode && !isQuorateError(cause, 'UNIMPLEMENTED')) throw cause;
    const need = `${option} needs release ${release} on every member`;
    const detail = isUnknownMode ? need : `the cluster cannot use ${option} yet: ${messageOf(cause)}`;
    throw new QuorateError('UNSUPPORTED', { detail, cause });
  };
}
