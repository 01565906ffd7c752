/** A TypeDoc plugin that names each module as programs import it, such as `quorate/fence`, instead of by its file. */
import { Converter } from 'typedoc';
import { entryPoints } from '../entry-points.ts';

/** @param {import('typedoc').Application} app */
export function load(app) {
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    for (const { subpath, module } of entryPoints) {
      const found = project.children.find(({ name }) => name === module.replace(/\/index$/, ''));
      if (found !== undefined) found.name = `quorate${subpath.slice(1)}`;
    }
  });
}
