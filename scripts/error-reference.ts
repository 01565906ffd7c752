/** Renders docs/reference/errors.md from the client's table of error codes. */
import { type CodeFacts, type ErrorCode, errorCodes } from '../client/core/error-code.js';
import type { Outcome } from '../client/core/outcome.js';
import { markdownTable } from './markdown-table.js';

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

export function errorReference(): string {
  const codes = Object.entries(errorCodes) as readonly [ErrorCode, CodeFacts][];
  const sections = outcomes.map(({ outcome, title, text }) => {
    const rows = codes
      .filter(([, facts]) => facts.outcome === outcome)
      .map(([code, { retryable, meaning }]) => [`\`${code}\``, retryable ? 'yes' : '', meaning]);
    return `## ${title}\n\n${text}\n\n${markdownTable(['Code', 'Retryable', 'Meaning and remedy'], rows)}`;
  });
  const head = `# Errors

Client operations fail with a \`QuorateError\`. Test for one with \`isQuorateError(error)\`, or for a specific code with
\`isQuorateError(error, 'COMPACTED')\`. The \`code\` is stable across releases, but the message text may change. \`outcome\` reports
whether a write took effect: \`notApplied\`, \`applied\` or \`unknown\`. \`retryable\` is true if the same call may succeed later.

\`npm run docs:reference\` generates this page from \`client/core/error-code.ts\`.
`;
  return `${head}\n${sections.join('\n')}`;
}
