/** `npm run docs:site [-- --base /PATH/]` builds the manual and the API reference into scripts/site/dist/html. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseArgs } from 'node:util';
import { apiIndex, type Reflection } from './api-index.ts';
import { collectPages, root, sidebar } from './pages.ts';

const site = import.meta.dirname;
const dist = join(site, 'dist');

function write(path: string, contents: string | Buffer): void {
  mkdirSync(dirname(join(dist, path)), { recursive: true });
  writeFileSync(join(dist, path), contents);
}

function run(cwd: string, ...args: string[]): void {
  execFileSync(process.execPath, args, { cwd, stdio: 'inherit' });
}

const { base } = parseArgs({ options: { base: { type: 'string', default: '/' } } }).values;
if (!/^\/([\w.~-]+\/)*$/.test(base)) {
  throw new TypeError(`--base must be a path that starts and ends with a slash, such as /quorate/, but is "${base}"`);
}

rmSync(dist, { recursive: true, force: true });
for (const [path, contents] of collectPages()) write(`pages/${path}`, contents);
write('pages/public/icon.svg', readFileSync(join(root, 'console/page/icon.svg')));
write('settings.json', JSON.stringify({ base, sidebar: sidebar() }));

const typedoc = {
  extends: '../../api-docs/typedoc.json',
  out: 'pages/public/api',
  json: 'api.json',
  navigationLinks: { Manual: `${base}contents.html` },
};
write('typedoc.json', JSON.stringify(typedoc));
run(join(site, '../api-docs'), 'node_modules/typedoc/bin/typedoc', '--options', join(dist, 'typedoc.json'));
// This index replaces docs/reference/api.md, which only explains the build.
write('pages/reference/api.md', apiIndex(JSON.parse(readFileSync(join(dist, 'api.json'), 'utf8')) as Reflection));

run(site, 'node_modules/vitepress/bin/vitepress.js', 'build');
process.stdout.write('The site is in scripts/site/dist/html. To serve it: npm run --prefix scripts/site preview\n');
