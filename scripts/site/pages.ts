/**
 * Collects the pages of the site: the manual, and every file of the repository that a page links to. The site therefore
 * needs no link to a hosted repository.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, posix, resolve } from 'node:path';

export const root = resolve(import.meta.dirname, '../..');
const START = 'docs/overview.md';
const CONTENTS = 'docs/README.md';
const IMAGE = /\.(png|svg)$/;
/** Matches code, which must stay unchanged, or captures the path of a relative link. */
const CODE_OR_LINK = /(`+)[\s\S]*?\1|\]\((?![a-z]+:)([^)#\s]+)/g;
const HIGHLIGHTED = /(?<=\.)(ts|json|yaml|proto|sh)$/;

export interface SidebarGroup {
  readonly text: string;
  readonly collapsed: boolean;
  readonly items: { readonly text: string; readonly link: string }[];
}

/** Returns the repository path that a link in the file `from` refers to. A folder's README stands for the folder. */
function linkTarget(from: string, link: string): string {
  const path = posix.join(posix.dirname(from), link).replace(/\/$/, '');
  if (path.startsWith('..') || !existsSync(join(root, path))) {
    throw new Error(`${from} links to ${link}, which is not in the repository`);
  }
  const readme = posix.join(path, 'README.md');
  return existsSync(join(root, readme)) ? readme : path;
}

/** Maps a repository path to its path among the site's sources. VitePress skips names that start with a dot. */
function sitePath(path: string): string {
  if (path === START) return 'index.md';
  if (path === CONTENTS) return 'contents.md';
  const moved = path.startsWith('docs/') ? path.slice('docs/'.length) : `repository/${path}`.replaceAll('/.', '/');
  return IMAGE.test(path) || path.endsWith('.md') ? moved.replace(/README\.md$/, 'index.md') : `${moved}.md`;
}

/** Returns a Markdown file unchanged, a source file as a code block, and a folder as a list. */
function markdownOf(path: string): string {
  const file = join(root, path);
  if (path.endsWith('.md')) return readFileSync(file, 'utf8');
  const title = path.replaceAll('/', '/<wbr>');
  const header = `---\nsearch: false\naside: false\nprev: false\nnext: false\n---\n\n# ${title}\n\n`;
  if (statSync(file).isFile()) {
    return `${header}\`\`\`\`${HIGHLIGHTED.exec(path)?.[0] ?? 'text'}\n${readFileSync(file, 'utf8').trimEnd()}\n\`\`\`\`\n`;
  }
  // Test suites are large, and readers of the manual do not need their text.
  const entry = (name: string): string =>
    path.startsWith('test/') ? `- \`${name}\`` : `- [\`${name}\`](${posix.basename(path)}/${name})`;
  const names = readdirSync(file).filter((name) => !['node_modules', 'dist', 'package-lock.json'].includes(name));
  return `${header}This folder of the repository contains:\n\n${names.map(entry).join('\n')}\n`;
}

/** Returns the contents of each page and image by its site path, with links rewritten to site paths. */
export function collectPages(): Map<string, string | Buffer> {
  const pages = new Map<string, string | Buffer>();
  const paths = new Set([START, CONTENTS, 'CHANGELOG.md']);
  for (const path of paths) {
    const rewrite = (match: string, _ticks?: string, link?: string): string => {
      if (link === undefined) return match;
      const target = linkTarget(path, link);
      paths.add(target);
      return `](./${posix.relative(posix.dirname(sitePath(path)), sitePath(target))}`;
    };
    const contents = IMAGE.test(path)
      ? readFileSync(join(root, path))
      : markdownOf(path).replace(CODE_OR_LINK, rewrite);
    pages.set(sitePath(path), contents);
  }
  return pages;
}

/** Returns a group for each `##` section of docs/README.md. Only the first link of a table row or list item counts. */
export function sidebar(): SidebarGroup[] {
  return markdownOf(CONTENTS)
    .split(/^## /m)
    .map((section, index) => {
      const [heading = '', ...lines] = section.split('\n');
      const items = lines
        .flatMap((line) => {
          const links = [...line.matchAll(/\[([^\]]+)\]\((?![a-z]+:)([^)#]+)(#[^)]+)?\)/g)];
          return /^[|-]/.test(line) ? links.slice(0, 1) : links;
        })
        .map(([, text = '', link = '', anchor = '']) => ({
          text: text.replaceAll('`', '').replace(/^(?!etcd|quorate)[a-z]/, (letter) => letter.toUpperCase()),
          link: `/${sitePath(linkTarget(CONTENTS, link)).replace(/(index)?\.md$/, '')}${anchor}`,
        }));
      return { text: index === 0 ? 'Introduction' : heading, collapsed: index > 1, items };
    });
}
