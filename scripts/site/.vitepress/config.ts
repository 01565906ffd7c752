/** Configures VitePress for the pages and settings that ../build.ts writes to ../dist. */
import { slug } from 'github-slugger';
import { defineConfig, type MarkdownEnv, type MarkdownRenderer } from 'vitepress';
import { base, sidebar } from '../dist/settings.json';

/** Gives an anchor to each table row of the reference that defines a name, such as an error code or a flag. */
function anchorRows(md: MarkdownRenderer): void {
  md.core.ruler.push('row-anchors', ({ tokens, env }) => {
    if (!env.relativePath?.startsWith('reference/')) return;
    const ids = new Set(tokens.map((token) => token.attrGet('id')));
    for (const [index, token] of tokens.entries()) {
      if (token.type !== 'tr_open') continue;
      const name = /^(?:<a .*?>)?`([\w.-]+)`/.exec(tokens[index + 2].content)?.[1];
      if (name === undefined || ids.has(name)) continue;
      ids.add(name);
      token.attrSet('id', name);
    }
  });
}

/** Labels each table cell with its column, for the stacked rows that theme/style.css shows on a phone. */
function labelCells(md: MarkdownRenderer): void {
  md.core.ruler.push('cell-labels', ({ tokens }) => {
    const labels: string[] = [];
    let column = 0;
    for (const [index, token] of tokens.entries()) {
      if (token.type === 'tr_open') column = 0;
      if (token.type === 'th_open') labels[column++] = tokens[index + 1].content.replaceAll('`', '');
      if (token.type === 'td_open') token.attrSet('data-label', labels[column++]);
    }
  });
}

/** Renders a page for the search index, which has one entry per heading. Each anchored row becomes such an entry. */
function renderForSearch(source: string, env: MarkdownEnv, md: MarkdownRenderer): string {
  let rows = '';
  const html = md.render(source, env).replace(/<tr id="(.+?)">(.*?)<\/tr>/gs, (_row, id: string, cells: string) => {
    rows += `<h2>${id}<a href="#${id}"></a></h2>\n${cells}\n`;
    return '';
  });
  return env.frontmatter?.search === false ? '' : html + rows;
}

export default defineConfig({
  title: 'Quorate',
  description: "A coordination service for Node.js with etcd's v3 API",
  base,
  srcDir: 'dist/pages',
  outDir: 'dist/html',
  cacheDir: 'dist/cache',
  metaChunk: true,
  // The search index is one large chunk, which loads only when the search opens.
  vite: { build: { chunkSizeWarningLimit: 2_000 } },
  head: [['link', { rel: 'icon', href: `${base}icon.svg` }]],
  // The pages are written for GitHub, so anchors follow its rules, and braces are plain text.
  markdown: {
    anchor: { slugify: slug },
    attrs: { disable: true },
    config: (md) => void md.use(anchorRows).use(labelCells),
  },
  themeConfig: {
    logo: '/icon.svg',
    nav: [
      { text: 'Manual', link: '/contents' },
      { text: 'API reference', link: '/reference/api' },
      { text: 'Changelog', link: '/repository/CHANGELOG' },
    ],
    sidebar,
    outline: [2, 3],
    search: {
      provider: 'local',
      options: {
        _render: renderForSearch,
        // The detailed view can show no excerpt for a table row.
        detailedView: false,
        // VitePress sends these functions to the browser as text, so they cannot use other names of this file.
        miniSearch: {
          // An error code such as GRANT_LOST is one word.
          options: { tokenize: (text) => text.split(/[^\p{L}\p{N}_]+/u) },
          searchOptions: {
            fuzzy: 0.1,
            // A page ranks above a section, and the manual above internals, benchmarks and the list of exports.
            boostDocument: (id, _term, fields) => {
              if (/\/(adr\/|benchmarks\.|repository\/|reference\/api\.)/.test(id)) return 0.4;
              return Array.isArray(fields?.titles) && fields.titles.length === 0 ? 1.6 : 1;
            },
          },
        },
      },
    },
  },
});
