/** Keeps the current screen and its filters in the URL, so that every state of the console has a link. */
import { useEffect, useState } from 'preact/hooks';
import type { Route } from '../protocol.js';

/** The entries of the navigation: the screen, its label, the key that opens it after `g`, and the screen of its details. */
export const SECTIONS = [
  { screen: 'overview', label: 'Overview', key: 'o' },
  { screen: 'members', label: 'Members', key: 'm' },
  { screen: 'locks', label: 'Locks', key: 'l', detail: 'lock' },
  { screen: 'keys', label: 'Keys', key: 'k', detail: 'key' },
  { screen: 'schedules', label: 'Schedules', key: 's', detail: 'schedule' },
  { screen: 'services', label: 'Services', key: 'v', detail: 'service' },
  { screen: 'partitions', label: 'Partitions', key: 'p', detail: 'partition-set' },
  { screen: 'work-sets', label: 'Work sets', key: 'w', detail: 'work-set' },
  { screen: 'queues', label: 'Queues', key: 'q', detail: 'queue' },
  { screen: 'feeds', label: 'Feeds', key: 'f', detail: 'feed' },
  { screen: 'leases', label: 'Leases', key: 't', detail: 'lease' },
  { screen: 'clients', label: 'Clients', key: 'c', detail: 'client' },
  { screen: 'events', label: 'Events', key: 'e' },
] as const satisfies readonly { screen: string; label: string; key: string; detail?: string }[];

export function hrefOf({ screen, ...params }: Route): string {
  const query = new URLSearchParams(params).toString().replaceAll('%2F', '/');
  return `#/${screen}${query === '' ? '' : `?${query}`}`;
}

function currentRoute(): Route {
  const [, screen = 'overview', query = ''] = /^#\/([a-z-]+)(?:\?(.*))?$/.exec(location.hash) ?? [];
  return { ...Object.fromEntries(new URLSearchParams(query)), screen };
}

export function useRoute(): Route {
  const [route, setRoute] = useState(currentRoute);
  useEffect(() => {
    const update = (): void => setRoute(currentRoute());
    addEventListener('hashchange', update);
    // The URL may have changed between the first render and this effect.
    if (hrefOf(currentRoute()) !== hrefOf(route)) update();
    return () => removeEventListener('hashchange', update);
  }, []);
  return route;
}

/** Installs the shortcuts: `/` focuses the search field, and `g` followed by a letter opens a screen. */
export function installShortcuts(): void {
  let previous = '';
  addEventListener('keydown', (event) => {
    const isTyping =
      event.target instanceof Element && event.target.closest('input, textarea, select, dialog') !== null;
    if (isTyping || event.ctrlKey || event.metaKey || event.altKey) return;
    const section = previous === 'g' ? SECTIONS.find(({ key }) => key === event.key) : undefined;
    const search = event.key === '/' ? document.querySelector<HTMLInputElement>('search input') : null;
    previous = event.key;
    if (section !== undefined) location.hash = hrefOf({ screen: section.screen });
    if (search === null) return;
    event.preventDefault();
    search.select();
    search.focus();
  });
}
