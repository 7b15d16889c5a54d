/** Text that is already markup: made by {@link html} alone, so that nothing from outside gets into a page unescaped. */
export interface Markup {
  readonly markup: string;
}

/** Strings are escaped, numbers rounded to two decimals, undefined is nothing. */
export type Part = Markup | string | number | undefined | readonly Part[];

/** Attributes are to be quoted in the template. */
export function html(literals: TemplateStringsArray, ...parts: readonly Part[]): Markup {
  return { markup: literals.map((literal, i) => `${literal}${rendered(parts[i])}`).join('') };
}

function rendered(part: Part): string {
  if (part === undefined) return '';
  if (typeof part === 'string') return part.replace(/[&<>"']/g, (character) => `&#${character.charCodeAt(0)};`);
  if (typeof part === 'number') return String(Math.round(part * 100) / 100);
  return 'markup' in part ? part.markup : part.map(rendered).join('');
}

/**
 * Colours of plots, by slot, after Okabe and Ito, "Color Universal Design"; darkened until words in them can be read.
 */
export const LIGHT = ['#0b62a8', '#bf3d0a', '#00745a', '#ab2f7c', '#8a5d00', '#1c7fa6', '#4b4a9c', '#667085'];
export const DARK = ['#62b0f4', '#f58f52', '#3fcb9e', '#ea93c8', '#e5b548', '#86d3ee', '#b5b0fa', '#98a2b3'];

export const SLOTS = LIGHT.length;

const slots = (colours: readonly string[]): string => colours.map((colour, i) => `--s${i}:${colour};`).join('');

export const STYLE = `
:root{color-scheme:light dark;--paper:#fff;--card:#f5f7fa;--ink:#16202c;--soft:#566273;--hair:#dfe4ea;--event:#7a4b00;${slots(LIGHT)}}
@media screen and (prefers-color-scheme:dark){:root{--paper:#10151b;--card:#19212a;--ink:#e8edf3;--soft:#9aa7b6;--hair:#2d3844;--event:#efc46a;${slots(DARK)}}}
*{box-sizing:border-box}
body{margin:0;background:var(--paper);color:var(--ink);font:16px/1.5 system-ui,-apple-system,"Segoe UI",Roboto,"Helvetica Neue",Arial,sans-serif;font-variant-numeric:tabular-nums}
main{max-width:1320px;margin:0 auto;padding:48px 24px 96px}
h1{font-size:34px;line-height:1.15;margin:0 0 14px}
h2{font-size:24px;line-height:1.2;margin:0 0 8px}
header p,.lead{margin:0 0 6px;color:var(--soft);max-width:100ch}
.lead{margin-bottom:20px}
code{font:13px/1.5 ui-monospace,SFMono-Regular,Menlo,Consolas,monospace;background:var(--card);padding:4px 8px;border-radius:5px;overflow-wrap:anywhere}
nav{display:flex;flex-wrap:wrap;gap:2px 20px;margin:28px 0 0;padding:9px 0;border-block:1px solid var(--hair);font-size:14px}
a{color:inherit;text-decoration-color:var(--hair);text-underline-offset:3px}
section{margin:56px 0 0;scroll-margin-top:16px}
.plots{display:grid;grid-template-columns:repeat(auto-fit,minmax(min(100%,380px),1fr));gap:28px;margin:24px 0 16px}
figure{margin:0;min-width:0;break-inside:avoid}
figcaption{font-weight:600;font-size:15px;margin:0 0 6px}
.u-legend{font-size:12.5px;text-align:left}.u-legend th{font-weight:400}.u-legend td{color:var(--soft)}
.u-select{background:var(--soft);opacity:.15}
.scroll{overflow-x:auto}
table{border-collapse:collapse;font-size:13.5px;line-height:1.4}
caption{text-align:left;color:var(--soft);padding:0 0 6px}
.data th{font-weight:600;color:var(--soft);vertical-align:bottom}
.data th,.data td{text-align:right;padding:5px 0 5px 20px;border-bottom:1px solid var(--hair);white-space:nowrap}
.data .text{text-align:left}.data :is(th,td):first-child{padding-left:0}
details{margin:12px 0 0}summary{cursor:pointer;color:var(--soft);font-size:14px}
.bars{width:100%}.bars th{text-align:left;font-weight:600;padding:5px 16px 5px 0;width:24%}.bars small{display:block;font-weight:400;color:var(--soft)}
.bars .group th{font-size:15px;padding-top:20px;border-top:1px solid var(--hair)}
.bars tr+.group th{border-top-width:1px}
.bars td{padding:5px 10px 5px 0}.bars .figure{font-weight:600;white-space:nowrap;width:1%;padding-right:28px}
.bars svg{display:block;width:100%;height:20px}
.bars path{stroke:var(--ink);stroke-width:1.3;vector-effect:non-scaling-stroke;opacity:.75}.pale{opacity:.4}
.matrix td{padding:12px 22px;text-align:center;border:3px solid var(--paper);background:color-mix(in srgb,var(--s0) var(--share),var(--paper))}
.matrix td b{display:block;font-size:19px}.matrix .framed{outline:2px solid var(--ink);outline-offset:-6px}
.matrix th{padding:8px 12px;font-weight:600}
@media print{@page{size:A4 landscape;margin:12mm}body{font-size:11pt;print-color-adjust:exact}nav{display:none}main{max-width:none;padding:0}details::details-content{content-visibility:visible;display:block;height:auto}table{font-size:8.5pt}tr{break-inside:avoid}}
`;
