import theme from 'vitepress/theme-without-fonts'
// oxlint-disable-next-line import/no-unassigned-import -- Vite bundles the style sheets that a theme imports.
import './style.css'

export default theme
