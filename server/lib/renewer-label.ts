/** The text that identifies the client of a keepalive or revocation between members: its address and, after a tab, its name. */

export function renewerLabel(address: string, client: string): string {
  return client === '' ? address : `${address}\t${client}`;
}

export function parseRenewerLabel(label: string): { readonly caller: string; readonly client: string } {
  const tab = label.indexOf('\t');
  return tab < 0 ? { caller: label, client: '' } : { caller: label.slice(0, tab), client: label.slice(tab + 1) };
}
