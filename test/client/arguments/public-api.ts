/** Lists the SDK's public functions and methods that take arguments, from the source of its entry points. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';

const root = resolve(import.meta.dirname, '../../../client');
const REEXPORT = /^export (?:type )?\{([^}]*)\} from '(\..*)\.ts';/gm;
const METHOD = /^(?: {2}\/\*\*((?:(?!\*\/)[\s\S])*)\*\/\n)? {2}(?:static |async )*\*?(\w+)(?:<|\((?!\)))/gm;

function methodsOf(name: string, source: string): string[] {
  const [body = ''] = new RegExp(`^export (abstract )?class ${name}\\b.*?^}`, 'ms').exec(source) ?? [];
  return [...body.matchAll(METHOD)]
    .filter(([, comment, method]) => method !== 'constructor' && !comment?.includes('@internal'))
    .map(([, , method]) => `${name}.${method}`);
}

/** Returns names such as `Kv.get` and `functions.connect`. */
export async function publicApi(): Promise<string[]> {
  const integrations = readdirSync(join(root, 'integrations')).map((name) => `integrations/${name}/index.ts`);
  const entries = ['index.ts', 'cron-index.ts', '../testing/index.ts', ...integrations]
    .map((file) => join(root, file))
    .filter(existsSync);
  // The cron entry point exports this class through a mapped type.
  const found = [methodsOf('ClusterCron', readFileSync(join(root, 'recipes/cron/cluster-cron.ts'), 'utf8'))];
  for (const entry of entries) {
    for (const [name, value] of Object.entries((await import(entry)) as object))
      if (typeof value === 'function' && !String(value).startsWith('class')) found.push([`functions.${name}`]);
    for (const [, names = '', file] of readFileSync(entry, 'utf8').matchAll(REEXPORT)) {
      const source = readFileSync(join(dirname(entry), `${file}.ts`), 'utf8');
      for (const [name] of names.matchAll(/\w+/g)) found.push(methodsOf(name, source));
    }
  }
  return [...new Set(found.flat())];
}
