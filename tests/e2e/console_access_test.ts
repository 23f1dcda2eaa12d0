/** Tests the Access page of `proglog console`. */
import assert from "node:assert/strict";
import { chromium } from "../interop/programs.ts";
import { testWith } from "../support/requirements.ts";
import { checkAccessibility, withConsole } from "./support/console_page.ts";

testWith(
  chromium(),
  "the console creates, explains and removes access",
  () =>
    withConsole(async ({ page, cluster, workspace }) => {
      const dialog = page.getByRole("dialog");
      const submit = async (
        tab: string,
        name: string | RegExp,
        fields = {},
      ) => {
        await page.getByRole("link", { name: tab }).click();
        await page.getByRole("button", { name }).click();
        for (const [label, value] of Object.entries(fields)) {
          await dialog.getByLabel(label).fill(value);
        }
        await dialog.getByRole("button").last().click();
        await dialog.waitFor({ state: "detached" });
      };
      await page.getByRole("link", { name: "Access" }).click();
      await submit("Users", "New user", {
        User: "shop",
        Permissions: "produce:default",
      });
      const path = workspace.path("shop.token");
      Deno.writeTextFileSync(
        path,
        await page.getByLabel("Copy the new token").inputValue(),
      );
      assert.equal(
        await cluster.run("produce", "x", "--token-file", path),
        "0\n",
      );
      await page.getByLabel("User", { exact: true }).fill("shop");
      await page.getByLabel("Permission").fill("produce,consume:default");
      await page.getByRole("button", { name: "Explain" }).click();
      await page.getByText("produce:default is allowed").waitFor();
      await page.getByText("consume:default is denied").waitFor();
      await page.getByLabel("User", { exact: true }).fill("");
      await page.getByRole("button", { name: "Explain" }).click();
      await page.getByText("shop has produce: the rule").waitFor();
      await checkAccessibility(page, "access");

      await page.getByRole("link", { name: "Grants" }).click();
      await page.getByRole("button", { name: "New denial" }).click();
      await dialog.getByLabel("Principal").fill("Shop");
      await dialog.getByLabel("Permissions").fill("consume:default");
      await dialog.getByText("Shop is not a user").waitFor();
      await dialog.getByRole("button", { name: "Cancel" }).click();

      await submit("Roles", "New role", { Role: "staff" });
      await submit("Roles", "Add user to role", {
        Role: "staff",
        User: "shop",
      });
      await submit("Grants", "New denial", {
        Principal: "role:staff",
        Permissions: "consume:pay*",
      });
      await submit("Grants", "Turn on grants-only");
      assert.equal(await cluster.run("access", "grants-only"), "on\n");
      await submit("Grants", "Remove setting grants-only");
      await submit("Grants", "New denial", {
        Principal: "shop",
        Permissions: "produce:default",
      });
      await page.getByRole("alert").filter({
        hasText: "shop loses produce:default",
      }).waitFor();
      await submit("Grants", "Remove deny shop");
      await submit("Grants", "Remove allow shop");
      await submit("Quotas", "Set quota", { User: "shop", Limit: "5" });
      await submit("Credentials", "Set password", {
        User: "shop",
        Password: "correct horse",
      });
      await submit("Credentials", "Remove token");
      await submit("Users", "Disable user shop");
      assert.match(
        await cluster.run("access", "export"),
        /user shop disabled\s+role staff\s+member staff shop\s+deny role:staff consume:pay\*\s+quota shop \w+=5\s+end/,
      );
      assert.match(
        await cluster.run("users", "list"),
        /shop +disabled +password +staff/,
      );
    }, { count: 1 }),
);
