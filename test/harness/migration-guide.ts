/** The commands of the migration guide. Each block that a test runs follows a comment `docs: mentions NAME`. */
import { readFileSync } from 'node:fs';

const guide = readFileSync(new URL('../../docs/operations/migration.md', import.meta.url), 'utf8');

export function guideBlock(name: string): string {
  const [, script] = new RegExp(`<!-- docs: mentions ${name} -->\\s*\`\`\`sh\\n([^\`]*)`).exec(guide) ?? [];
  if (script === undefined) throw new Error(`the guide has no block ${name}`);
  return script;
}
