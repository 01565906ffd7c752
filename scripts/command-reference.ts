/** Generates the command reference of `quoratectl` from its command table. */
import { optionText } from '../ctl/arguments/help.ts';
import { groups } from '../ctl/spec/commands.ts';
import { globalOptions } from '../ctl/spec/global-options.ts';
import { markdownTable } from './markdown-table.ts';

export const BEGIN = '<!-- made by npm run docs:reference -->\n';
export const END = '<!-- until here -->\n';

export function commandReference(): string {
  const sections = groups.map(({ title, commands }) => {
    const rows = commands.map(({ name, args, summary, aliases = [] }) => [
      code(`${name} ${args}`.trimEnd()),
      summary,
      aliases.map(code).join(', '),
    ]);
    return `### ${title}\n\n${markdownTable(['Command', 'Description', 'Aliases'], rows)}`;
  });
  const options = globalOptions.map((option) => [code(optionText(option)), option.summary]);
  return `${sections.join('\n')}\n### Global options\n\n${markdownTable(['Option', 'Description'], options)}`;
}

/** Formats inline code for a Markdown table, where `|` must be escaped even inside backticks. */
function code(text: string): string {
  return `\`${text.replaceAll('|', '\\|')}\``;
}

/** Returns the page with the generated section replaced. */
export function withReference(page: string): string {
  const [begin, end] = [page.indexOf(BEGIN), page.indexOf(END)];
  if (begin === -1 || end < begin) throw new Error(`the page must have ${BEGIN.trim()} and ${END.trim()}`);
  return `${page.slice(0, begin + BEGIN.length)}\n${commandReference()}\n${page.slice(end)}`;
}
