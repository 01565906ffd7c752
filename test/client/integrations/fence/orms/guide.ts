/** The code blocks of docs/guides/orms.md. */
import { readFile } from 'node:fs/promises';
import { resolve } from 'node:path';

export const guide: string = await readFile(resolve(import.meta.dirname, '../../../../../docs/guides/orms.md'), 'utf8');

/** The text under each heading, by the heading's anchor. */
export const sections: ReadonlyMap<string, string> = new Map(
  guide
    .split(/^## /m)
    .slice(1)
    .map((text) => [text.replace(/\n.*/s, '').replaceAll('.', '').toLowerCase(), text]),
);

/** Returns the first code block in `language` of a section, or of the whole page. */
export function codeBlock(language: string, section?: string): string {
  const text = section === undefined ? guide : sections.get(section);
  const code = text?.split(`\`\`\`${language}\n`)[1]?.split('```')[0];
  if (code === undefined) throw new Error(`no ${language} block in ${section ?? 'the guide'}`);
  return code;
}
