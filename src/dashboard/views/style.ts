/** The style sheet. Below 720 px, tables become cards and the menu scrolls sideways. */
export const STYLE = `
:root {
  color-scheme: light dark;
  --page: #f6f7f9; --card: #fff; --text: #1c2430; --soft: #5b6675; --line: #dde2e9; --hover: #eef2f7;
  --accent: #0b62c4; --accent-text: #fff; --good: #1b7a3d; --warn: #8a5a00; --bad: #b3261e;
}
@media (prefers-color-scheme: dark) {
  :root {
    --page: #12161c; --card: #1b2129; --text: #e4e8ee; --soft: #9ba6b5; --line: #303945; --hover: #242c36;
    --accent: #78b4ff; --accent-text: #0c1622; --good: #6fcf8f; --warn: #e5b454; --bad: #ff9a92;
  }
}
* { box-sizing: border-box }
body {
  margin: 0; min-height: 100vh; display: grid; grid-template: 1fr auto / 208px minmax(0, 1fr);
  background: var(--page); color: var(--text); font: 14px/1.5 system-ui, "PingFang SC", "Microsoft YaHei", "Noto Sans CJK SC", sans-serif;
}
a { color: var(--accent); text-decoration: none } a:hover { text-decoration: underline }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px }
.skip { position: absolute; left: -999px } .skip:focus { left: 8px; top: 8px; background: var(--card); padding: 8px; z-index: 1 }
header { grid-row: 1 / 3; display: flex; flex-direction: column; gap: 16px; padding: 20px 12px; background: var(--card); border-right: 1px solid var(--line) }
.brand { padding: 0 12px; color: inherit; font-size: 17px; font-weight: 700 }
nav { display: flex; flex-direction: column; gap: 2px }
nav a { padding: 7px 12px; border-radius: 6px; color: var(--soft); white-space: nowrap }
nav a:hover { background: var(--hover); text-decoration: none }
nav a[aria-current] { background: var(--hover); color: var(--text); font-weight: 600 }
.tools { margin-top: auto; padding: 0 12px } .tools form { margin-top: 8px; overflow-wrap: anywhere }
main { padding: 24px 32px; max-width: 1680px }
footer { display: flex; flex-wrap: wrap; gap: 4px 20px; padding: 12px 32px; color: var(--soft); font-size: 12px }
footer a { margin-left: auto }
.title { display: flex; flex-wrap: wrap; gap: 8px 24px; align-items: center; margin-bottom: 16px }
h1 { margin: 0; font-size: 22px; overflow-wrap: anywhere } h2 { margin: 28px 0 10px; font-size: 16px }
.links { display: flex; flex-wrap: wrap; gap: 8px }
.card, .scroll { background: var(--card); border: 1px solid var(--line); border-radius: 8px } .card { padding: 4px 20px; margin: 16px 0 }
.scroll { overflow-x: auto }
table { width: 100%; border-collapse: collapse }
th, td { padding: 8px 12px; text-align: left; vertical-align: top; border-top: 1px solid var(--line) }
thead th { border-top: 0; color: var(--soft); font-size: 12px; font-weight: 600; white-space: nowrap }
tbody tr:hover { background: var(--hover) } td { overflow-wrap: break-word } td:first-child, td a, .long { overflow-wrap: anywhere } time, .whole { white-space: nowrap }
td > div > span.long { display: inline-block; min-width: 15ch }
.number { text-align: right; font-variant-numeric: tabular-nums; white-space: nowrap } thead th.number { white-space: normal }
.notice { margin: 0 0 16px; padding: 10px 16px; border-left: 4px solid var(--bad); border-radius: 4px; background: var(--card) }
.charts { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, max(480px, 34%)), 1fr)); gap: 16px; margin-bottom: 16px }
figure { margin: 0 !important; padding: 12px 16px !important; min-width: 0 } figcaption { font-weight: 600; margin-bottom: 8px }
.chart { min-height: 60px; color: var(--soft); border-color: var(--line) }
.line { display: block; background: var(--hover); border-radius: 2px } .line rect { fill: var(--accent) } .line .bad { fill: var(--bad) }
.choices { display: flex; flex-wrap: wrap; gap: 4px } .choices a { padding: 6px 12px; border-radius: 6px } .choices a[aria-current] { background: var(--hover); color: var(--text); font-weight: 600 }
.u-legend tr { display: inline-block; margin: 0; padding: 0; border: 0; background: none } .u-legend :is(th, td) { display: inline-block; padding: 2px 4px; border: 0 }
.good { color: var(--good) } .warn { color: var(--warn) } .bad { color: var(--bad) }
.empty { padding: 24px; background: var(--card); border: 1px dashed var(--line); border-radius: 8px; color: var(--soft) }
.pager, small { color: var(--soft) } small { display: block }
button, .button, input, select, textarea { font: inherit; color: inherit; border: 1px solid var(--line); border-radius: 6px; background: var(--card); padding: 6px 12px }
button, .button { cursor: pointer } button:hover, .button:hover { background: var(--hover); text-decoration: none }
.button { display: inline-block; color: inherit; white-space: nowrap } td .button { margin: 0 4px 4px 0 } td > div:has(> .button) { margin: -3px 0 -4px } dd .button { margin: -3px 0 } :is(td, dd) .button { padding: 2px 10px }
.main, .fields button { background: var(--accent); border-color: var(--accent); color: var(--accent-text) }
.main:hover, .fields button:hover { background: var(--accent); opacity: .9 }
.danger { background: var(--bad); border-color: var(--bad); color: var(--card) } .danger:hover { background: var(--bad); opacity: .9 }
.link { border: 0; padding: 0; background: none; color: var(--accent) }
.search { display: flex; flex-wrap: wrap; gap: 8px; margin: 0 0 16px } .search input { flex: 0 1 320px; min-width: 0 }
.search.many { align-items: center } .search.many input { flex: 1 1 180px; max-width: 320px }
.preview { word-break: break-all; display: -webkit-box; min-width: 160px; overflow: hidden; -webkit-box-orient: vertical; -webkit-line-clamp: 1 }
.buttons button { margin-bottom: 6px }
.boxes { display: flex; flex-wrap: wrap; gap: 4px 16px } .fields .boxes label { font-weight: 400 }
section .title { margin: 28px 0 4px } section h2 { margin: 0 }
.fields { max-width: 560px } .fields label { display: block; font-weight: 600 } .fields :is(input:not([type=checkbox]), select, textarea) { width: 100% }
dl { display: grid; grid-template-columns: max-content minmax(0, 1fr); gap: 4px 24px; margin: 0 0 16px } dt { color: var(--soft) } dd { margin: 0; overflow-wrap: anywhere }
pre { margin: 0; padding: 14px; max-height: 560px; overflow: auto; white-space: pre-wrap; overflow-wrap: anywhere; background: var(--card); border: 1px solid var(--line); border-radius: 8px; font: 12.5px/1.5 ui-monospace, monospace }
.find { position: relative } .find input { width: 100%; padding-right: 28px; background: var(--page) }
.find kbd { position: absolute; top: 7px; right: 7px; padding: 0 6px; border: 1px solid var(--line); border-radius: 4px; color: var(--soft); font: inherit; font-size: 12px; pointer-events: none }
summary { width: fit-content; color: var(--accent); cursor: pointer } details[open] > summary { margin-bottom: 8px }
.search details[open] { flex-basis: 100% } .search .search { margin: 0 }
.origin { display: flex; flex-wrap: wrap; gap: 2px 24px; margin: -8px 0 0; overflow-wrap: anywhere } .origin > span { color: var(--soft) }
.fates { margin: 0 0 8px; padding: 0; list-style: none }
.fates > li { display: grid; grid-template-columns: 160px minmax(0, 1fr) fit-content(45%); align-items: start; gap: 4px 16px; margin-bottom: 8px; padding: 10px 16px; color: var(--text); background: var(--card); border: 1px solid var(--line); border-left: 4px solid var(--tone, var(--line)); border-radius: 8px; overflow-wrap: anywhere }
li.good { --tone: var(--good) } li.warn { --tone: var(--warn) } li.bad { --tone: var(--bad) } li.open { --tone: var(--accent) }
.fates.attention > li { grid-template-columns: minmax(0, 1fr) auto; align-items: center } .fates p { margin: 0 } .group a { font-weight: 600 } .group .whole { white-space: normal } .fates .name { margin-right: 8px; color: var(--soft) }
td .reason { display: -webkit-box; min-width: 140px; overflow: hidden; overflow-wrap: anywhere; -webkit-box-orient: vertical; -webkit-line-clamp: 3 } .fates .button { padding: 3px 10px } .progress { display: block }
.stack { display: block; max-height: 320px; padding: 10px; overflow: auto; white-space: pre; background: var(--page); border-radius: 6px; font: 12px/1.5 ui-monospace, monospace }
.trace { margin: 0 0 0 5px; padding: 0; list-style: none; border-left: 2px solid var(--line) }
.trace li { position: relative; display: flex; gap: 0 16px; padding: 3px 0 3px 18px; color: var(--text); overflow-wrap: anywhere } .trace :is(time, .unknown) { flex: none; min-width: 25ch; color: var(--soft); font-variant-numeric: tabular-nums }
.trace li::before { content: ""; position: absolute; top: 9px; left: -6px; width: 10px; height: 10px; border-radius: 50%; background: var(--tone, var(--soft)) }
@media (max-width: 960px) {
  .fates > li { grid-template-columns: minmax(0, 1fr) }
  .find { flex: 1 1 140px } .find kbd { display: none } .find input { padding-right: 12px }
  body { grid-template: auto 1fr auto / minmax(0, 1fr) }
  header { grid-row: auto; flex-flow: row wrap; gap: 4px 16px; align-items: center; padding: 10px 16px; border-right: 0; border-bottom: 1px solid var(--line) }
  .brand { padding: 0 } nav { order: 1; width: 100%; flex-direction: row; overflow-x: auto } nav a[aria-current] { order: -1 }
  .tools { display: flex; gap: 16px; margin: 0 0 0 auto; padding: 0 } .tools form { margin: 0 }
  main { padding: 16px } footer { padding: 12px 16px }
}
@media (max-width: 720px) {
  .trace li { flex-direction: column } .trace .unknown { display: none }
  .scroll { border: 0; background: none; overflow: visible }
  table, tbody, tr, td { display: block } thead { position: absolute; left: -9999px }
  tr { margin-bottom: 10px; padding: 8px 14px; background: var(--card); border: 1px solid var(--line); border-radius: 8px }
  td { display: flex; justify-content: space-between; gap: 16px; padding: 3px 0; border: 0; text-align: right; white-space: normal }
  td > div { min-width: 0; overflow-wrap: anywhere } td :is(.reason, .preview), td > div > span.long { min-width: 0 }
  td::before { content: attr(data-title); color: var(--soft); text-align: left; white-space: nowrap }
  td:first-child { font-weight: 600 } td:has(> div:empty) { display: none } td .button { margin: 0 0 4px 4px } td .whole { white-space: normal }
  .preview { -webkit-line-clamp: 3 } .search.many input { flex-basis: 45% }
  dl { grid-template-columns: minmax(0, 1fr) } dd { margin-bottom: 8px }
}
`
