// The console serves the package's module as ./uplot.js.
export { default } from 'uplot'
