/** Lists the exports that TypeDoc has documented on one page of the manual, so that the manual's search finds them. */

interface Commented {
  readonly comment?: { readonly summary: readonly { readonly text: string }[] };
}

/** The fields of TypeDoc's JSON output that the index uses. */
export interface Reflection extends Commented {
  readonly name: string;
  readonly kind: number;
  readonly children?: readonly Reflection[];
  readonly signatures?: readonly Commented[];
}

/** TypeDoc's output folder for each `ReflectionKind`, in the order of the index. */
const FOLDERS = [
  [64, 'functions'],
  [128, 'classes'],
  [32, 'variables'],
  [256, 'interfaces'],
  [2_097_152, 'types'],
] as const;

/** The `target` keeps VitePress's router from treating the address as one of its own pages. */
const link = (page: string, text: string): string => `<a href="../api/${page}.html" target="_self">${text}</a>`;

function firstSentence({ comment, signatures }: Reflection): string {
  const summary = (comment ?? signatures?.[0]?.comment)?.summary.map(({ text }) => text).join('') ?? '';
  return summary
    .replace(/(?<=\.)\s.*|\n\n.*/s, '')
    .replaceAll('\n', ' ')
    .replaceAll('|', '\\|');
}

function section({ name, children = [] }: Reflection): string {
  const rows = FOLDERS.flatMap(([kind, folder]) =>
    children
      .filter((child) => child.kind === kind)
      .map((child) => {
        const page = `${folder}/${name.replaceAll('/', '_')}.${child.name}`;
        return `| ${link(page, `\`${child.name}\``)} | ${firstSentence(child)} |`;
      }),
  );
  return `## ${name}\n\n| Export | Summary |\n| --- | --- |\n${rows.join('\n')}\n`;
}

export function apiIndex({ children = [] }: Reflection): string {
  const introduction =
    `Start with ${link('functions/quorate.connect', '`connect`')} and ${link('classes/quorate.Client', '`Client`')}. ` +
    `The ${link('index', 'full reference')} has its own search, which also finds methods and options.`;
  return `# API reference\n\n${introduction}\n\n${children.map(section).join('\n')}`;
}
