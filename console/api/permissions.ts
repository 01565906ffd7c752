/** Adapts a screen to the user's permissions. The member checks every action again when it runs. */
import { formatBytes, parseLeaseId, prefixRange, singleKey } from '../../ctl/inspect/index.ts';
import type { ConsoleAccess } from '../../server/http/console/console-port.ts';
import type { Action, Block, Cell, Screen } from '../protocol.ts';
import { bytesOfId, type Request, type View } from './request.ts';

/** What an action changes: the cluster, the key in `args.key`, the lease in `args.lease`, or the recipe in `args.name`. */
export type Target = 'cluster' | 'key' | 'lease' | 'cron/' | 'queue/';

/** Returns a view whose empty tables name the missing permission. It is for lists that omit what the user may not read. */
export function withPermissionHint(view: View, scopeOf = namespaceOf): View {
  return async (request) => {
    const screen = await view(request);
    const prefix = scopeOf(request);
    if (request.access.mayRead(prefixRange(prefix))) return screen;
    const keys = prefix.length === 0 ? 'all keys' : `all keys under ${formatBytes(prefix)}`;
    const empty = { text: `Nothing that you may read matches. You lack the permission to read ${keys}.` };
    return { ...screen, blocks: screen.blocks.map((one) => (one.kind === 'table' ? { ...one, empty } : one)) };
  };
}

const namespaceOf = ({ cluster }: Request): Buffer => Buffer.from(cluster.namespace);

/** Removes the actions that the user may not take. */
export function withAllowedActions(
  screen: Screen,
  access: ConsoleAccess,
  targetOf: (action: string) => Target | undefined,
): Screen {
  const allowed = (actions: readonly Action[]): readonly Action[] =>
    actions.filter(({ name, args }) => access.readOnlyReason === undefined && mayChange(access, targetOf(name), args));
  return {
    ...screen,
    actions: allowed(screen.actions ?? []),
    blocks: screen.blocks.map((one) => filtered(one, allowed)),
  };
}

function mayChange(access: ConsoleAccess, target: Target | undefined, args: Action['args']): boolean {
  if (access.isRoot) return true;
  const { key = '', lease = '', namespace = '', name = '' } = args;
  switch (target) {
    case 'key':
      return access.mayWrite(singleKey(bytesOfId(key)));
    case 'lease':
      return access.mayRevoke(parseLeaseId('lease', lease));
    case 'cron/':
    case 'queue/':
      // Without a selected namespace, a name with a slash is a full name.
      return access.mayWrite(prefixRange(Buffer.from(`${name.includes('/') ? '' : namespace + target}${name}/`)));
    case 'cluster':
    case undefined:
      return false;
  }
}

/** A column or fact without any remaining action is removed. */
function filtered(block: Block, allowed: (actions: readonly Action[]) => readonly Action[]): Block {
  const kept = (cell: Cell): Cell => (hasActions(cell) ? { actions: allowed(cell.actions) } : cell);
  const isEmpty = (cell: Cell = null): boolean => hasActions(cell) && cell.actions.length === 0;
  if (block.kind === 'facts') {
    const items = block.items.map(([label, cell]) => [label, kept(cell)] as const);
    return { ...block, items: items.filter(([, cell]) => !isEmpty(cell)) };
  }
  if (block.kind !== 'table') return block;
  const rows = block.rows.map((row) => ({ ...row, cells: row.cells.map(kept) }));
  const isShown = (_: unknown, place: number): boolean =>
    rows.length === 0 || !rows.every(({ cells }) => isEmpty(cells[place]));
  return {
    ...block,
    columns: block.columns.filter(isShown),
    rows: rows.map((row) => ({ ...row, cells: row.cells.filter(isShown) })),
  };
}

function hasActions(cell: Cell): cell is { readonly actions: readonly Action[] } {
  return typeof cell === 'object' && cell !== null && 'actions' in cell;
}
