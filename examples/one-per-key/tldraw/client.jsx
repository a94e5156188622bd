// The standard tldraw editor. Nothing here knows about the cluster.
import { getAssetUrls } from '@tldraw/assets/selfHosted'
import { useSync } from '@tldraw/sync'
import { createRoot } from 'react-dom/client'
import { inlineBase64AssetStore, Tldraw } from 'tldraw'
import 'tldraw/tldraw.css'

const room = new URLSearchParams(location.search).get('room') ?? 'lobby'
const uri = `ws://${location.host}/rooms/${encodeURIComponent(room)}`
const assetUrls = getAssetUrls({ baseUrl: '/assets' })

function App() {
  const store = useSync({ uri, assets: inlineBase64AssetStore })
  const onMount = (editor) => {
    window.editor = editor // for the browser's console
  }
  return <Tldraw store={store} assetUrls={assetUrls} onMount={onMount} />
}

createRoot(document.querySelector('main')).render(<App />)
