/** Extracts the TypeScript examples from the documentation. Each `ts` code block is a complete program. */
import { readdir, readFile } from 'node:fs/promises';
import { join, relative, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../..');
const generatedFolders = new Set(['node_modules', 'dist', 'api-docs', 'coverage']);
/** The pages whose examples are complete programs. Earlier releases kept the SDK guides in `client/docs`. */
const PAGES =
  /^((client\/)?docs\/.+|(examples\/|client\/)?README|ARCHITECTURE|CONTRIBUTING|contributing\/recipe-contract)\.md$/;

export interface DocBlock {
  /** The page's path and the block's position in it, such as `docs/overview.md 1`. */
  readonly name: string;
  readonly code: string;
  /** The example uses a feature such as locks or queues, so it cannot run against etcd. */
  readonly needsGrants: boolean;
}

/** Returns the absolute paths of the Markdown files under a folder, without generated and hidden folders. */
export async function markdownFiles(folder: string = root): Promise<readonly string[]> {
  const files: string[] = [];
  for (const entry of await readdir(folder, { withFileTypes: true })) {
    if (entry.name.startsWith('.') || generatedFolders.has(entry.name)) continue;
    const path = join(folder, entry.name);
    if (entry.isDirectory()) files.push(...(await markdownFiles(path)));
    else if (entry.name.endsWith('.md')) files.push(path);
  }
  return files.toSorted();
}

/**
 * Returns the examples that need only a member, or those that also need databases. A comment before a block classifies it:
 *
 * - no comment: runs against Quorate and against etcd
 * - `<!-- docs: grants -->`: runs against Quorate only
 * - `<!-- docs: databases -->`: needs PostgreSQL, MariaDB or Redis
 * - `<!-- docs: frameworks -->`: needs NestJS, Fastify or Express, and runs in integrations/packed.gate.long.test.ts
 * - `<!-- docs: orms -->`: needs an ORM, and runs in fence/orms
 * - `<!-- docs: payouts -->`: is code of examples/payouts, and runs in payouts-example.long.test.ts
 * - `<!-- docs: connectors -->`: is code of examples/connectors, and runs in the connectors-example tests
 * - `<!-- docs: shows -->`: is not run
 */
export async function runnableBlocks(
  needs: 'nothing' | 'databases' = 'nothing',
  checkout: string = root,
): Promise<readonly DocBlock[]> {
  const documents = (await markdownFiles(checkout)).filter((file) => PAGES.test(relative(checkout, file)));
  const blocks: DocBlock[] = [];
  for (const document of documents) {
    const text = await readFile(document, 'utf8');
    const found = [...text.matchAll(/(?:<!-- docs: (\w+) -->\n+)?```ts\n([\s\S]*?)```/g)];
    for (const [index, [, mark, code = '']] of found.entries()) {
      const name = `${relative(checkout, document)} ${index + 1}`;
      const isWanted = needs === 'databases' ? mark === 'databases' : mark === undefined || mark === 'grants';
      if (isWanted) blocks.push({ name, code, needsGrants: mark === 'grants' });
    }
  }
  return blocks;
}
