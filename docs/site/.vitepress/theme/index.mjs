import 'vitepress/theme' // first, so that our styles override it
import './home.css'
import './style.css'

export { default } from 'vitepress/theme'
