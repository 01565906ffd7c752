/** Renders the blocks of a screen. */
import type { JSX } from 'preact';
import type { Block, Cell, FindingBlock, Notice, Table } from '../protocol.ts';
import { CellView, Icon, Prose, TextView } from './cells.tsx';
import { Charts } from './charts.tsx';
import { Diff } from './diff.tsx';
import { DiagramView, TimelineView } from './graphics.tsx';
import { hrefOf } from './routes.ts';

/** A table cell with more characters than this wraps before the other cells do. */
const SHORT_CELL_LENGTH_MAX = 60;

export function BlockView({ block }: { readonly block: Block }): JSX.Element {
  switch (block.kind) {
    case 'table':
      return <TableView {...block} />;
    case 'notice':
      return <NoticeView {...block} />;
    case 'finding':
      return <FindingView {...block} />;
    case 'verdict':
      return (
        <div class={`card verdict ${block.tone}`}>
          <Icon tone={block.tone} />
          <div>
            <h2>{block.title}</h2>
            <p class="muted">{block.text}</p>
          </div>
        </div>
      );
    case 'charts':
      return <Charts sample={block} />;
    case 'diagram':
      return <DiagramView {...block} />;
    case 'timeline':
      return <TimelineView {...block} />;
    case 'value':
      return (
        <pre class="card value">
          {block.content === '' ? <span class="muted">The value is empty.</span> : block.content}
        </pre>
      );
    case 'diff':
      return (
        <section>
          <h2>{block.title}</h2>
          <Diff before={block.before} after={block.content} />
        </section>
      );
    case 'facts':
      return (
        <dl class="card facts">
          {block.items.map(([label, cell]) => (
            <div key={label}>
              <dt>{label}</dt>
              <dd>
                <CellView cell={cell} />
              </dd>
            </div>
          ))}
        </dl>
      );
    case 'tabs':
      return (
        <nav class="tabs" aria-label={block.label}>
          {block.tabs.map(({ text, to, isCurrent }) => (
            <a key={text} href={to ? hrefOf(to) : '#'} aria-current={isCurrent}>
              {text}
            </a>
          ))}
        </nav>
      );
    default:
      // After an update, a page that is still open can receive blocks of a newer release.
      return <NoticeView tone="neutral" title="Reload the page to see this part." lines={[]} />;
  }
}

export function NoticeView({ tone, title, lines }: Omit<Notice, 'kind'>): JSX.Element {
  return (
    <div class={`card notice ${tone}`}>
      <Icon tone={tone} />
      <div>
        <p class="title">
          <Prose text={title} />
        </p>
        {lines.map((line, place) => (
          <p key={place}>{typeof line === 'string' ? <Prose text={line} /> : <CellView cell={line} />}</p>
        ))}
      </div>
    </div>
  );
}

function FindingView({ tone, title, subjects, descriptions, effect, advice }: FindingBlock): JSX.Element {
  const parts = { Finding: descriptions, Effect: [effect], 'What to do': [advice] };
  return (
    <div class={`card notice finding ${tone}`}>
      <Icon tone={tone} />
      <details open={tone === 'critical'}>
        <summary>{title}</summary>
        <dl>
          {Object.entries(parts).map(
            ([label, texts]) =>
              texts[0] && (
                <div key={label}>
                  <dt>{label}</dt>
                  {texts.map((text, place) => (
                    <dd key={place}>
                      <Prose text={text} />
                    </dd>
                  ))}
                </div>
              ),
          )}
        </dl>
      </details>
      <p class="subjects">
        {subjects.map((subject, place) => (
          <TextView key={place} {...subject} />
        ))}
      </p>
    </div>
  );
}

/** A count that has a warning icon is sent as text, and is aligned like the other counts. */
function isNumber(cell: Cell | undefined): boolean {
  if (cell === null || typeof cell !== 'object') return typeof cell === 'number';
  return 'text' in cell && cell.tone !== undefined && /^[\d,]+$/.test(cell.text);
}

function isLong(cell: Cell): boolean {
  const text = typeof cell === 'object' && cell !== null && 'text' in cell ? cell.text : cell;
  return typeof text === 'string' && text.length > SHORT_CELL_LENGTH_MAX;
}

function TableView({ title, columns, rows, empty, pages }: Table): JSX.Element {
  const classes = columns.map((name, place) =>
    name === 'Actions' ? 'actions' : rows.some(({ cells }) => isNumber(cells[place])) ? 'number' : undefined,
  );
  return (
    <section>
      <h2>{title}</h2>
      {rows.length === 0 ? (
        <div class="card empty">
          <p>{empty.text}</p>
          {empty.example !== undefined && <code>{empty.example}</code>}
        </div>
      ) : (
        <table class="card" aria-label={title}>
          <thead>
            <tr>
              {columns.map((name, place) => (
                <th key={name} scope="col" class={classes[place]}>
                  {name}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {rows.map(({ id, cells }) => (
              <tr key={id}>
                {cells.map((cell, place) => (
                  <td key={columns[place]} data-label={columns[place]} class={isLong(cell) ? 'long' : classes[place]}>
                    <CellView cell={cell} />
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {pages.length > 0 && (
        <p class="pages">
          {pages.map((page) => (
            <TextView key={page.text} {...page} />
          ))}
        </p>
      )}
    </section>
  );
}
