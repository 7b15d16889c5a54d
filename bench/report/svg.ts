import { html, type Part } from './markup.ts';

export const SVG_WIDTH = 880;

/**
 * Colours of plots, by slot, after Okabe and Ito, "Color Universal Design"; darkened until words in them can be read.
 */
const LIGHT = ['#0b62a8', '#bf3d0a', '#00745a', '#ab2f7c', '#8a5d00', '#1c7fa6', '#4b4a9c', '#667085'];
const DARK = ['#62b0f4', '#f58f52', '#3fcb9e', '#ea93c8', '#e5b548', '#86d3ee', '#b5b0fa', '#98a2b3'];

/** The class `sN` sets `currentColor` to the colour of slot N. */
const theme = (paper: string, ink: string, soft: string, hair: string, shade: string, colours: readonly string[]) =>
  `.paper{fill:${paper}}text{fill:${ink}}.soft{fill:${soft}}.hair{stroke:${hair}}.shade{fill:${shade}}` +
  colours.map((colour, slot) => `.s${slot}{color:${colour}}`).join('');

const STYLE = [
  'text{font:12.5px system-ui,-apple-system,"Segoe UI",Helvetica,Arial,sans-serif}.title{font-weight:600}',
  '.head{font-size:15px}.soft{font-size:11.5px}rect{fill:currentColor}',
  'path{fill:none;stroke:currentColor;stroke-linejoin:round}',
  theme('#fff', '#16202c', '#566273', '#dfe4ea', '#f5f7fa', LIGHT),
  `@media (prefers-color-scheme:dark){${theme('#10151b', '#e8edf3', '#9aa7b6', '#2d3844', '#19212a', DARK)}}`,
].join('\n');

/** A static plot. It has its own background, so it is legible even on a page whose theme differs from the system's. */
export function svgPlot(title: string, height: number, body: Part, style = ''): string {
  return html`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 ${SVG_WIDTH} ${height}" width="${SVG_WIDTH}" height="${height}" role="img">
<title>${title}</title>
<style>${{ markup: `${STYLE}${style}` }}</style>
<rect class="paper" width="${SVG_WIDTH}" height="${height}" rx="6"/>
<text class="title head" x="14" y="25">${title}</text>
${body}
</svg>
`.markup;
}
