/** The commands of the deployment guide. Each block that the suite runs follows a comment `docs: kubernetes NAME`. */
import { readFileSync } from 'node:fs';

const text = readFileSync(new URL('../../../docs/operations/kubernetes.md', import.meta.url), 'utf8');
const blocks = new Map(
  [...text.matchAll(/<!-- docs: kubernetes (\S+) -->\n+```(?:sh|yaml)\n([\s\S]*?)```/g)].map(
    ([, name = '', body = '']) => [name, body],
  ),
);
const unused = new Set(blocks.keys());

/** Returns a block of the guide, with its upper-case placeholders filled in. */
export function guideBlock(name: string, placeholders: Readonly<Record<string, string>> = {}): string {
  let block = blocks.get(name);
  if (block === undefined) throw new Error(`the guide has no block "${name}"`);
  unused.delete(name);
  for (const [word, value] of Object.entries({ REGISTRY: 'localhost', ...placeholders }))
    block = block.replaceAll(new RegExp(`\\b${word}\\b`, 'g'), value);
  return block;
}

export function unusedBlocks(): readonly string[] {
  return [...unused];
}
