/** `feeds list`, `feeds show` and `feeds reset`. */
import { absentConsumerText, feeds, feedStateText, resetFeed } from '../inspect/feeds.ts';
import { pairs } from '../output/grid.ts';
import { oneLine } from '../../common/control-characters.ts';
import { pluralize } from '../output/text.ts';
import { doneView } from '../output/view.ts';
import type { Command } from './command.ts';
import { listCommand, namedCommand } from './recipes.ts';

export const list: Command = listCommand(feeds, [
  { title: 'PREFIX', of: ({ prefix }) => prefix },
  { title: 'STATE', of: feedStateText },
  { title: 'CURSOR', of: ({ cursor }) => cursor },
  { title: 'LAG', of: ({ lag }) => lag },
  { title: 'CONSUMER', of: (feed) => feed.consumer?.name ?? absentConsumerText(feed) },
]);

export const show: Command = namedCommand(feeds, (feed) => {
  const { name, prefix, cursor, lag, consumer, standbys } = feed;
  const facts = pairs([
    ['name', name],
    ['prefix', prefix],
    ['state', feedStateText(feed)],
    ['cursor', cursor?.toString()],
    ['lag', lag === undefined ? undefined : pluralize(lag, 'revision')],
    ['consumer', consumer?.name ?? absentConsumerText(feed)],
    ['error', feed.failure?.error],
    ['lease', consumer?.lease],
    ['token', consumer?.token.toString()],
    ['standbys', `${standbys}`],
  ]);
  return doneView(facts, feed, cursor?.toString());
});

export const reset: Command = namedCommand(feeds, async ({ name }, scope) => {
  await resetFeed(scope, name);
  return doneView(oneLine(`reset the feed ${name}: its consumer starts with a snapshot`), { reset: name });
});
