// The backups on a group's page. The report contains HTML, which must stay text.
//
//   node backup.mjs URL GROUP [PICTURE]
import { check, open, run } from "./browser.mjs";

const [url, group, picture] = process.argv.slice(2);

await run(async () => {
  for (const [width, scheme] of [[390, "dark"], [1280, "light"]]) {
    const page = await open(width, scheme);
    await page.goto(`${url}/groups/${group}`);
    await page.getByText("600,000 keys, 28.0 MB; its checksum is verified").waitFor();
    await page.getByText("the store said <b>full</b>", { exact: true }).waitFor();
    await page.getByText(`vedette restore ${group} --store '/srv/my <i>backups'`).waitFor();
    await page.getByText("no <b>route</b>", { exact: true }).waitFor();
    await page.getByText(`vedette restore ${group} --store 's3://all/<i>' --time `).waitFor();
    for (const [kind, count] of Object.entries({ lost: 1, untimed: 1, unlisted: 1, failover: 2 })) {
      await page.locator(`.restorable .track > .${kind}`).nth(count - 1).waitFor();
    }
    await check(page, `backup ${width} ${scheme}`);
    if (picture && width === 1280) await page.screenshot({ path: picture, fullPage: true });
  }
});
