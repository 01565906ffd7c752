/** The parts that the `services`, `partitions`, `work-sets`, `queues` and `feeds` commands share. */
import { listRecipe, type Recipe, type Scope, withRecipe } from '../inspect/recipes.ts';
import type { Column } from '../output/grid.ts';
import { oneLine } from '../../common/control-characters.ts';
import { pluralize } from '../output/text.ts';
import { doneView, listView, type View } from '../output/view.ts';
import type { Call, Command } from './command.ts';

/** Creates the `list` command of a recipe. `columns` follow the column with the name. */
export function listCommand<Info extends { readonly name: string }>(
  recipe: Recipe<Info>,
  columns: readonly Column<Info>[],
): Command {
  return async ({ output, cluster }) => {
    const { rows, gap } = await listRecipe(await cluster(), recipe, (count) =>
      output.progress(`read ${pluralize(count, recipe.noun)}`),
    );
    if (gap !== undefined) output.note(`the list may be incomplete: ${gap}`);
    const nameOf = ({ name }: Info): string => name;
    return listView({
      rows,
      columns: [{ title: 'NAME', of: nameOf }, ...columns],
      raw: nameOf,
      none: `no ${recipe.noun}s`,
    });
  };
}

/** Creates a command that acts on the object that its first argument names. */
export function namedCommand<Info>(
  recipe: Recipe<Info>,
  use: (info: Info, scope: Scope, call: Call) => View | Promise<View>,
): Command {
  return async (call) =>
    withRecipe(await call.cluster(), recipe, call.args[0] ?? '', (info, scope) => use(info, scope, call));
}

/** Confirms the release of a partition or item, which `subject` names. */
export function releasedView(subject: string, json: object): View {
  const warning =
    'The former owner may keep running until it is notified. The cluster rejects writes fenced with its token.';
  return doneView(`${oneLine(subject)} was released.\n${warning}`, json);
}

export function truncationNote({ isTruncated }: { readonly isTruncated: boolean }): string | undefined {
  return isTruncated ? 'the output is incomplete, because there are too many keys to read' : undefined;
}
