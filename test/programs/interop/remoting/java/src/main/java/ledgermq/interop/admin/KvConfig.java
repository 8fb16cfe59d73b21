package ledgermq.interop.admin;

import ledgermq.interop.Check;
import ledgermq.interop.Kit;
import ledgermq.interop.Scenario;

/** The name servers keep key-value configuration: put, get, list, delete. */
public final class KvConfig implements Scenario {
    @Override
    public void run(Kit kit) throws Exception {
        String space = kit.fresh("ns");
        var admin = kit.admin();
        admin.createAndUpdateKvConfig(space, "colour", "green = grün;x");
        admin.createAndUpdateKvConfig(space, "size", "7");
        Check.equal("value", "green = grün;x", admin.getKVConfig(space, "colour"));
        Check.equal("list", java.util.Map.of("colour", "green = grün;x", "size", "7"), admin.getKVListByNamespace(space).getTable());
        admin.createAndUpdateKvConfig(space, "size", "8");
        Check.equal("changed value", "8", admin.getKVConfig(space, "size"));
        admin.deleteKvConfig(space, "colour");
        String remark = Check.rejected("a deleted key", 22, () -> admin.getKVConfig(space, "colour"));
        kit.note("remark: %s", remark);
        admin.deleteKvConfig(space, "size");
    }
}
