/** Renders docs/reference/errors.md from the client's table of error codes. */
import { type ErrorCode, errorCodes } from '../client/core/error-code.ts';
import type { Outcome } from '../client/core/outcome.ts';
import { markdownTable } from './markdown-table.ts';

const outcomes: readonly { readonly outcome: Outcome; readonly title: string; readonly text: string }[] = [
  {
    outcome: 'notApplied',
    title: 'Errors where the write was not applied',
    text: 'The failed attempt had no effect. An earlier attempt of the same call may have had one, so check `error.outcome`.',
  },
  {
    outcome: 'unknown',
    title: 'Errors where the write may have been applied',
    text: 'If `error.outcome` is `unknown`, repeating a write can apply it twice. A read is always safe to repeat.',
  },
  {
    outcome: 'applied',
    title: 'Errors where the write was applied',
    text: 'The write took effect, but its response cannot be delivered. A read that fails this way has no effect.',
  },
];

/** The codes that a correct application receives in normal operation, and has to handle. */
const HANDLED: readonly ErrorCode[] = [
  'DEADLINE_EXCEEDED',
  'GRANT_LOST',
  'FENCED',
  'LEASE_LOST',
  'CLOSED',
  'CANCELED',
  'UNAVAILABLE',
  'COMPACTED',
  'INVALID_VALUE',
  'NO_SPACE',
];

function tableOf(codes: readonly ErrorCode[]): string {
  const rows = codes.map((code) => [`\`${code}\``, errorCodes[code].retryable ? 'yes' : '', errorCodes[code].meaning]);
  return markdownTable(['Code', 'Retryable', 'Meaning and remedy'], rows);
}

export function errorReference(): string {
  const others = (Object.keys(errorCodes) as ErrorCode[]).filter((code) => !HANDLED.includes(code));
  const sections = outcomes.map(
    ({ outcome, title, text }) =>
      `## ${title}\n\n${text}\n\n${tableOf(others.filter((code) => errorCodes[code].outcome === outcome))}`,
  );
  const head = `# Errors

Client operations fail with a \`QuorateError\`. Test for one with \`isQuorateError(error)\`, or for a specific code with
\`isQuorateError(error, 'COMPACTED')\`. The \`code\` is stable across releases, but the message text may change. \`outcome\` reports
whether a write took effect: \`notApplied\`, \`applied\` or \`unknown\`. \`retryable\` is true if the same call may succeed later.

\`npm run docs:reference\` generates this page from \`client/core/error-code.ts\`.

## Errors that applications handle

\`isLockLost(error)\` covers every way to lose a lock. For the codes of the later sections, \`outcome\` and \`retryable\` are
usually enough. See also [Troubleshooting](../guides/troubleshooting.md).
`;
  return `${head}\n${tableOf(HANDLED)}\n${sections.join('\n')}`;
}
